# Runs the parts of `make test-all` every week, because CI leaves out the long tests.
name: Long tests

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-all:
    strategy:
      fail-fast: false
      matrix:
        part: [services, e2e, browser, faults, model, deploy, compose, variants]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      # Tests with other prerequisites are skipped if the runner lacks them, and the log lists them.
      MUST_RUN: caddy cc chromium conda-forge curl docker etcd git-history hub nginx pebble postgres prometheus
      WORKER_SESSIONS: "1"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The upgrade tests run the code of earlier commits.
          fetch-depth: 0
      - uses: actions/setup-python@v7
        with:
          python-version: "3.11"
      # The tests start these servers themselves, so the packages' own services must not run.
      - run: |
          sudo systemctl mask etcd.service nginx.service pgbouncer.service prometheus.service
          sudo apt-get update
          sudo apt-get install --yes --no-install-recommends \
            etcd-server nginx pebble pgbouncer prometheus spamassassin webkit2gtk-driver xvfb
      # `make setup` gives up on a slow download of PostgreSQL.
      - run: make setup && .venv/bin/python -m bookstore.launcher.postgres_programs
      - run: make test-all-${{ matrix.part }}
