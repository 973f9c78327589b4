# With the variable PAGES, publishes the apt repository of the latest release on GitHub Pages.
#
# By default GitHub lets only the default branch deploy there. A release runs on its tag, but a workflow that follows
# another one runs on the default branch.
name: Pages

on:
  workflow_run:
    workflows: [Release]
    types: [completed]

permissions:
  contents: read

jobs:
  select:
    # Only a pushed tag: a pull request can bring a workflow of the same name.
    if: vars.PAGES != '' && github.event.workflow_run.conclusion == 'success' && github.event.workflow_run.event == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      latest: ${{ steps.latest.outputs.tag }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
        with:
          # With all tags.
          fetch-depth: 0
      - id: latest
        run: |
          tag=$(scripts/latest-release)
          echo "tag=$tag" >>"$GITHUB_OUTPUT"

  deploy:
    needs: select
    # For a pushed tag, head_branch is the name of the tag.
    if: needs.select.outputs.latest == github.event.workflow_run.head_branch
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    concurrency: pages
    permissions:
      actions: read
      id-token: write
      pages: write
    environment:
      name: github-pages
    steps:
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: repository
          path: repository
          run-id: ${{ github.event.workflow_run.id }}
          github-token: ${{ github.token }}
      - uses: actions/upload-pages-artifact@56afc609e74202658d3ffba0e8f6dda462b719fa # v3.0.1
        with:
          path: repository
      - uses: actions/deploy-pages@d6db90164ac5ed86f2b6aed7e0febac5b3c0c03e # v4.0.5
