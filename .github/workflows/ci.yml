name: CI

on:
  push:
    branches: [main]
  pull_request:
  # The release and nightly workflows call this one.
  workflow_call:
    inputs:
      tier:
        type: string
        default: ci
      shard:
        type: number
        default: 1
      shards:
        type: number
        default: 1

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}-${{ inputs.shard }}
  cancel-in-progress: true

jobs:
  ci:
    runs-on: ubuntu-24.04
    # .ci/run needs root on Debian. The image provides Node.js, npm, git and a C++ compiler.
    container:
      image: node:22-bookworm
      # The deploy suite creates user and mount namespaces.
      options: --init --privileged
    timeout-minutes: ${{ inputs.tier == 'nightly' && 350 || 60 }}
    env:
      TIER: ${{ inputs.tier || 'ci' }}
      SHARD: ${{ inputs.shard || 1 }}/${{ inputs.shards || 1 }}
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
      - run: .ci/run --tier "$TIER" --shard "$SHARD"
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs-${{ inputs.shard || 1 }}
          path: .cache/${{ env.TIER }}/
          include-hidden-files: true
