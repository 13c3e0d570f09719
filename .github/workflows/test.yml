name: Test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  unprivileged:
    name: make test, without root
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make test
      # The short tier leaves out some packages and the recordings of releases, which must also work without root.
      - run: make test PACKAGES=./...
      - run: make test TIER=full PACKAGES=./test/released

  # .ci/run lints only the main module.
  modules:
    name: make lint ALL=1
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make lint ALL=1

  platforms:
    name: make package ALL=1
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make package ALL=1

  acceptance:
    name: The main acceptance tests, as root
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" make test-long SUITE=acceptance ARGS=-short

  race:
    name: The race detector on the quick packages, as root
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" make test-long SUITE=race TIER=release PACKAGES="$PACKAGES"
        env:
          PACKAGES: >-
            ./engine/internal/... ./engine/node/... ./engine/verify/...
            ./hostagent/drill/... ./hostagent/supervise/... ./test/gcefake/metadata/...

  root:
    name: .ci/run, as root
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # apidiff compares with the previous release
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" .ci/run
