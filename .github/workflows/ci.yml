# Every command here is a make target, so each job can be repeated on any Debian 12 machine.
name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # The checkout belongs to the runner's user, and the containers run as root.
  GIT_CONFIG_COUNT: 1
  GIT_CONFIG_KEY_0: safe.directory
  GIT_CONFIG_VALUE_0: "*"

jobs:
  test:
    if: github.event_name == 'pull_request' || (github.event_name == 'push' && github.ref_type == 'branch')
    strategy:
      fail-fast: false
      matrix:
        target: [test-all, lint, lint-new]
    runs-on: ubuntu-24.04
    container: &privileged
      image: buildpack-deps:bookworm
      # The tests create namespaces and mounts, and the memory engine lives in /dev/shm. Nested
      # containers and disk tests need a /tmp that is not on overlayfs.
      options: --privileged --init --shm-size 8g --volume /tmp
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The history tells which files are new.
      - uses: ./.github/actions/tools
      - run: make ${{ matrix.target }}

  list-checks:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' || startsWith(github.ref, 'refs/tags/v')
    runs-on: ubuntu-24.04
    outputs:
      checks: ${{ steps.list.outputs.checks }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: make check-list >>"$GITHUB_OUTPUT"
        env:
          TIERS: ${{ github.ref_type == 'tag' && 'release-check' || 'release-check nightly-check' }}

  check:
    needs: list-checks
    strategy:
      fail-fast: false
      matrix:
        check: ${{ fromJSON(needs.list-checks.outputs.checks) }}
    runs-on: ubuntu-24.04
    container: *privileged
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # The previous release is built from the history.
      - uses: ./.github/actions/tools
      - run: make ${{ matrix.check.tier }} T=${{ matrix.check.name }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: ${{ matrix.check.name }}
          path: build/release

  publish:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: check
    runs-on: ubuntu-24.04
    container: buildpack-deps:bookworm
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/tools
      - run: make publish
        env:
          GH_TOKEN: ${{ github.token }}
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
