# Dependencies get old by themselves: once a week, what is known of them now, and whether a program can still be made of
# what registries have. The long suites also run, since the tests of a commit always take the same seeds.
name: Audit and long suites

on:
  schedule:
    - cron: '17 4 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - run: make audit

  installed:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - run: make installed

  full-size:
    uses: ./.github/workflows/ci.yml
    with:
      full-size: true
      first-seed: ${{ github.run_number }}000

  seeds:
    strategy:
      fail-fast: false
      matrix:
        suite: [sim, laws, damage]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    env:
      # A thousand seeds that no earlier run has tried.
      FIRST_SEED: ${{ github.run_number }}000
      # Otherwise only unit tests check the assertions, and only those of their own crate. The build is fresh.
      OWN_RUSTFLAGS: -Cdebug-assertions=on
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - run: make ${{ matrix.suite }}

  machines:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - name: Install Node.js where root finds it
        run: docker run --rm --volume /usr/local:/host node:26-bookworm-slim cp -a /usr/local/bin /usr/local/lib /host
      - name: Give the clone and a home directory to root
        run: |
          mkdir -p /tmp/ci-home
          chmod a+x "$HOME"
          sudo chown -R root:root . /tmp/ci-home
      - run: sudo env -i HOME=/tmp/ci-home PATH=/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 make machines
