# What a version gives to others, for amd64 and arm64: Debian packages, a repository of them, tarballs, what they are made
# of, and their checksums, as a draft.
#
# The secret PACKAGES_KEY (a private key of gpg, without a passphrase) signs the repository. pages.yml publishes it.
name: Release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  build:
    needs: test
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      # In the oldest system that it is to run on: a program needs the C library that it was built with,
      # or a newer one.
      - name: Build
        run: |
          docker build --target toolchain --tag toolchain .
          docker run --rm --volume "$PWD:/src" --workdir /src \
              --env SOURCE_DATE_EPOCH="$(git log -1 --format=%ct)" --env HYPERBYTEDB_COMMIT="$(scripts/commit)" \
              toolchain make package tarball sbom PGO=1
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: ${{ matrix.runner }}
          path: |
            dist/*.deb
            dist/*.tar.gz
            dist/*.cdx.json

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          pattern: ubuntu-*
          path: dist
          merge-multiple: true
      - run: make checksums
      - name: Make the repository
        env:
          PACKAGES_KEY: ${{ secrets.PACKAGES_KEY }}
        run: |
          sudo apt-get install --yes apt-utils
          if [ -n "$PACKAGES_KEY" ]; then
              gpg --batch --import <<<"$PACKAGES_KEY"
              REPOSITORY_KEY=$(gpg --list-secret-keys --with-colons | awk -F: '$1 == "fpr" { print $10; exit }')
              export REPOSITORY_KEY
          fi
          make repository
      # Says which commit and which run made these bytes: `gh attestation verify`.
      - uses: actions/attest-build-provenance@e8998f949152b193b063cb0ec769d69d929409be # v2.4.0
        with:
          subject-path: |
            dist/*.deb
            dist/*.tar.gz
      - name: Publish a draft
        if: github.ref_type == 'tag'
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          prerelease=false
          [[ $GITHUB_REF_NAME != *-* ]] || prerelease=true
          gh release create "$GITHUB_REF_NAME" --draft --prerelease="$prerelease" --verify-tag --generate-notes \
              dist/*.deb dist/*.tar.gz dist/*.cdx.json dist/SHA256SUMS
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: repository
          path: dist/repository
