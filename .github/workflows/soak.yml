# The full tier and the soak tier on one commit, every night. The soak has one job for each suite.
name: soak
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read

jobs:
  # The soak has these tests too, but with a new seed and order. A failure here shows that a change is the cause.
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { fetch-depth: 0, persist-credentials: false } # The upgrade tests run earlier commits.
      - run: .ci/in-debian --full

  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - id: list
        run: PYTHONPATH=cli/src:libs/wire/src python3 tools/soak_matrix.py >>"$GITHUB_OUTPUT"

  soak:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    env:
      SUITE: ${{ matrix.suite }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { fetch-depth: 0, persist-credentials: false } # The upgrade tests run earlier commits.
      - if: matrix.suite == 'kubernetes'
        run: |
          kind create cluster --kubeconfig /tmp/kubeconfig --wait 5m
          printf '%s\n' BOARD_TEST_KUBECONFIG=/tmp/kubeconfig 'BOARD_TEST_LOAD_IMAGES=kind load docker-image' >>"$GITHUB_ENV"
      - run: .ci/in-debian --soak "$SUITE"
