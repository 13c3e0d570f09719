name: Nightly

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:
    inputs:
      tier:
        description: The release tier runs every sweep in full, and adds the slowest suites
        type: choice
        options: [nightly, release]
        default: nightly
      sample:
        description: The seed of the sample; by default the date, such as 20270101
        type: string

permissions:
  contents: read

jobs:
  list:
    name: List the suites
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      suites: ${{ steps.list.outputs.suites }}
      date: ${{ steps.list.outputs.date }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - id: list
        shell: bash
        env:
          TIER: ${{ inputs.tier || 'nightly' }}
        run: |
          suites=$(make -s test-long LIST=1 TIER="$TIER" | jq -cnR '[inputs]')
          echo "suites=$suites" >>"$GITHUB_OUTPUT"
          echo "date=$(date -u +%Y%m%d)" >>"$GITHUB_OUTPUT"

  # Each suite is a job, so "Re-run failed jobs" repeats only the suites that failed, with the same sample.
  suite:
    name: ${{ matrix.suite }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.tier == 'release' && 360 || 120 }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0 # upgrade tests build released commits
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: sudo env "PATH=$PATH" make test-long SUITE="$SUITE" TIER="$TIER" HOLDFAST_SAMPLE="$SAMPLE"
        env:
          SUITE: ${{ matrix.suite }}
          TIER: ${{ inputs.tier || 'nightly' }}
          SAMPLE: ${{ inputs.sample || needs.list.outputs.date }}
      - name: Make the logs readable
        if: failure()
        run: sudo chown -R "$USER" .
      - name: Keep the fault logs and the fuzzers' failing inputs
        if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: failure-${{ matrix.suite }}-${{ github.run_attempt }}
          path: |
            bin/_artifacts/
            bin/mutations/
            **/testdata/fuzz/

  vulnerabilities:
    name: govulncheck
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: make test-long SUITE=vulnerabilities
