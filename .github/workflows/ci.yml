name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Releases and images wait for these tests.
  workflow_call:
    inputs:
      full-size:
        description: Run the costly tests at their full size
        type: boolean
        default: false
      first-seed:
        description: Where the seeds of the random tests begin, if they are not to be the usual ones
        type: string
        default: ''

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.full-size && 240 || 120 }}
    env:
      CI_HOME: /tmp/ci-home
      FULL_SIZE: ${{ inputs.full-size && '1' || '0' }}
      FIRST_SEED: ${{ inputs.first-seed || '0' }}
      DEFAULT_TEST_SEED: ${{ inputs.first-seed || '1' }}
    steps:
      - uses: actions/checkout@11bd71901bbe5b1630ceea73d27597364c9af683 # v4.2.2
      - uses: actions/cache@5a3ec84eff668545956fd18022155c47e93e2684 # v4.2.3
        with:
          path: |
            ${{ env.CI_HOME }}/.cargo/registry
            ${{ env.CI_HOME }}/.cache/hyperbytedb
          key: ci-${{ runner.os }}-${{ hashFiles('Cargo.lock', 'scripts/setup', 'scripts/rocksdb', 'scripts/lib/*', 'rust-toolchain.toml') }}
          restore-keys: ci-${{ runner.os }}-
      - name: Install Node.js where root finds it
        run: docker run --rm --volume /usr/local:/host node:26-bookworm-slim cp -a /usr/local/bin /usr/local/lib /host
      # Tests of packages, containers and network faults need root. The others run as root without its powers, and can
      # then use only what root owns.
      - name: Give the clone and a home directory to root
        run: |
          mkdir -p "$CI_HOME"
          chmod a+x "$HOME"
          sudo chown -R root:root . "$CI_HOME"
      - run: >-
          sudo env -i "HOME=$CI_HOME" PATH=/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 PACKAGING=1 CHECKS=check
          "FULL_SIZE=$FULL_SIZE" "FIRST_SEED=$FIRST_SEED" "DEFAULT_TEST_SEED=$DEFAULT_TEST_SEED" .ci/run
      - run: sudo env -i "HOME=$CI_HOME" PATH=/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 make audit
      # The cache is saved as the runner's user.
      - if: always()
        run: sudo chown -R "$USER" . "$CI_HOME"
