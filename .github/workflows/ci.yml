name: CI

on:
  push:
    branches: [main]
  pull_request:
  # The release workflow runs CI for a tag.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    # .ci/run needs root on Debian. The image provides Node.js, npm, git and a C++ compiler.
    container:
      image: node:22-bookworm
      # The deploy suite creates user and mount namespaces.
      options: --init --privileged
    timeout-minutes: 120
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests check out older commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v5
        with:
          go-version-file: test/interop/franz-go/go.mod
          cache: false
      - name: Install the toolchains
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends \
            openjdk-17-jdk-headless maven python3-venv postgresql pgbouncer kcat
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ci-logs
          path: .cache/ci/
          include-hidden-files: true
