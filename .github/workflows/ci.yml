name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Releases and images wait for these tests.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/hyperbytedb
          key: ci-${{ runner.os }}-${{ hashFiles('Cargo.lock', 'scripts/setup', 'scripts/rocksdb', 'scripts/lib/*', 'rust-toolchain.toml') }}
          restore-keys: ci-${{ runner.os }}-
      # Tests of packages, containers and network faults need root. The cache is saved as the runner's user.
      - run: sudo env "HOME=$HOME" "PATH=$PATH" .ci/run
      - if: always()
        run: sudo chown -R "$USER" . ~/.cache ~/.cargo ~/.rustup
      - run: make audit
