# The checks and tests of each push and pull request.
name: test
on:
  push:
    branches: ["**"]
  pull_request:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    strategy:
      fail-fast: false
      matrix:
        system: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { fetch-depth: 0, persist-credentials: false }
      - run: ./board test
      # .ci/run leaves these out when it is given suites.
      - run: ./board check && ./board docs --build && ./board page
        if: ${{ runner.os == 'Linux' && !cancelled() }}

  # The ci tier, in four jobs. The words are names and kinds of suites, as `./board test --help` lists them.
  ci:
    strategy:
      fail-fast: false
      matrix:
        suites:
          - unit services
          - e2e model
          - browser compose
          - crash delivery conformance simulation promises fuzz windows kubernetes system hosts year python
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { fetch-depth: 0, persist-credentials: false } # The upgrade tests run earlier commits.
      - run: .ci/in-debian --ci ${{ matrix.suites }}

  # The launcher does not run on Windows. This environment is like the one that tests/peers/wine.py makes.
  windows:
    runs-on: windows-2025
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - run: python -m pip install -c constraints.txt pip
      - run: python -m pip install -c constraints.txt -e "./broker[oauth,tls]" --group windows
      - run: Add-Content $env:GITHUB_ENV "PYTHONPATH=$((Resolve-Path */src, libs/*/src) -join ';')"
      # That file tests the event loop and the limit on open files of Unix.
      - run: python -m pytest broker/tests --tier=quick --ignore=broker/tests/node/test_runtime.py
      # That test needs a data directory which a broker on Linux has written.
      - run: python -m pytest tests/windows/scenario.py -k "not data_of_linux"
