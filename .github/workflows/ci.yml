name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        # Every job of .ci/run.
        jobs:
          - test memory versions
          - processes runtime
          - contracts browsers
          - backends monitoring
          - frameworks apps interop
          - sim plans slow
          - lint release size docs bundles
    # The browser tests use Debian's packages, which Ubuntu does not have.
    container:
      image: node:26-bookworm
      options: --init --shm-size=2g
    steps:
      - uses: actions/checkout@v7
        with:
          # The mixed-version tests build the previous release from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version-file: test/system/interop/go-peer/go.mod
          cache-dependency-path: test/system/interop/go-peer/go.sum
      # The checkout belongs to another user than the container's.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.jobs }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: logs-${{ strategy.job-index }}
          path: .ci/out
          include-hidden-files: true

  # .ci/run needs Debian, so these systems run the main tests and the smoke test.
  systems:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        os: [windows-latest, macos-latest]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # This also builds dist/.
      - run: npm ci
      - run: node tools/smoke.mjs
      - run: npm test
      - run: npx vitest run --project processes test/dashboard test/modules/store/file.processes gateway/contract shared-tabs websocket/dial
