name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    name: Lint, packages and tests
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 125
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # packaging/version counts commits
      - uses: ./.github/actions/setup
      - run: .ci/run
        env:
          IMPOSSIBLE: sandbox # the job does not run as root; see tests/dist/allowed

  newest:
    name: make test-all with the newest Go
    if: github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    env:
      ALLOW_UPGRADES: "1"
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: make test-all

  long:
    name: make test-long AREA=${{ matrix.area }}
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 300 # tests/run limits each package of an area to three hours
    strategy:
      fail-fast: false
      matrix:
        area: [seeds, model, store, rocketmq, cluster, crash, clients, limits, life, operations, console, bench, 32bit]
    env:
      ALLOW_UPGRADES: "1"
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the released commits
      - uses: ./.github/actions/setup
      # TestLibraries mounts a small disk in a user namespace, which Ubuntu forbids by default.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
        if: matrix.area == 'clients'
      - run: make test-long AREA=${{ matrix.area }}

  search:
    name: make search
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    env:
      ALLOW_UPGRADES: "1"
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
      - run: make search

  vulncheck:
    name: make vulncheck
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: packaging/go-version
          cache: false # the other jobs use the same key, and need more than this one would save
      - run: make vulncheck

  fuzz:
    name: make fuzz
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 150 # a minute for each target, and the instrumented builds
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
      - run: make fuzz
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: fuzz-inputs
          path: internal/**/testdata/fuzz/
