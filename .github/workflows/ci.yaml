name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    name: ${{ matrix.part }} on ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15]
        # These are all the parts of .ci/run.
        part: [test, test-integration, check, compose]
        # The macOS runner has no Docker.
        exclude:
          - {os: macos-15, part: compose}
        # Both runners come with Google Chrome.
        include:
          - {os: ubuntu-24.04, must_run: caddy cc chromium docker etcd git-history pebble}
          - {os: macos-15, must_run: chromium git-history loopback-aliases}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 75
    env:
      MUST_RUN: ${{ matrix.must_run }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The upgrade test runs the code of an earlier commit.
          fetch-depth: 0
      - uses: actions/setup-python@v7
        with:
          python-version: "3.11"
      - if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends etcd-server pebble
      - if: runner.os == 'macOS'
        run: for host in 2 3 4; do sudo ifconfig lo0 alias "127.0.0.$host"; done
      - run: .ci/run ${{ matrix.part }}
      # A newly published vulnerability should not fail an unrelated change.
      - if: runner.os == 'Linux' && matrix.part == 'check'
        run: make audit
        continue-on-error: true
