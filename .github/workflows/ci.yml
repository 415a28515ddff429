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

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  ci:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6]
    runs-on: ubuntu-24.04
    # .ci/run needs root on Debian. The image provides Node.js, npm, git and a C++ compiler.
    container:
      image: node:22-bookworm
      # The suites deploy, image, monitoring and procedures create namespaces, mounts and cgroups.
      options: --init --privileged
    env:
      TIER: ${{ inputs.tier || 'ci' }}
      SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The upgrade tests check out older commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: test/compatibility/interop/franz-go/go.mod
          cache: false
      - name: Install the toolchains
        timeout-minutes: 20
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install -y --no-install-recommends \
            openjdk-17-jdk-headless maven python3-venv postgresql pgbouncer kcat
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: .ci/run --tier "$TIER" --shard "$SHARD" --again
        # A runner has no caches, so the run first installs its tools. A job ends after 360 minutes, and a
        # limit on this step leaves time for the uploads.
        timeout-minutes: ${{ inputs.tier == 'nightly' && 330 || 60 }}
      - name: Keep report.json and the output of each step
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: ${{ !cancelled() }}
        with:
          name: report-${{ matrix.shard }}
          path: .cache/${{ env.TIER }}/
          include-hidden-files: true
      - name: Keep the coverage of the test files
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: coverage-${{ matrix.shard }}
          path: .cache/coverage/steps/*.json
          include-hidden-files: true
          if-no-files-found: ignore
      - name: Pack the logs that failed suites have left
        if: failure()
        # An artifact cannot hold every file name that a test can have. Segments are named 000*.log.
        run: |
          mkdir -p .cache/interop
          find /tmp .cache/interop -maxdepth 4 -type f -name '*.log' ! -name '000000*' -print0 |
            tar --create --gzip --null --files-from=- --file=logs.tar.gz
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with:
          name: logs-${{ matrix.shard }}
          path: logs.tar.gz

  # Reports the coverage of each directory, and fails if one has fallen. The test files run in three shards.
  coverage:
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: coverage-*
          merge-multiple: true
          path: .cache/coverage/steps
      - run: |
          echo '```' >> "$GITHUB_STEP_SUMMARY"
          npm run --silent coverage -- --check | tee -a "$GITHUB_STEP_SUMMARY"

  # Fails for a known vulnerability, or a package that the registry has not signed. It includes the
  # development dependencies, because the console and the image contain some of them.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      - run: npm audit --package-lock-only --audit-level=high
      - run: npm ci && npm audit signatures

  # Runs the chart on a real kubelet. The job `ci` has no container runtime, so it uses a stand-in.
  kubernetes:
    # The runner has Docker, kind and kubectl.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          micromamba-version: 2.9.0-0
          init-shell: none
      - run: docker build -f deploy/docker/Dockerfile -t moldau:test .
      - name: Start a node, and add routes to its pods and Services
        run: |
          export KUBECONFIG=$RUNNER_TEMP/kubeconfig
          kind create cluster --image kindest/node:v1.35.0 --wait 5m
          kind load docker-image moldau:test
          kubectl label nodes --all topology.kubernetes.io/zone=a
          node=$(docker inspect kind-control-plane --format '{{ .NetworkSettings.Networks.kind.IPAddress }}')
          sudo ip route add 10.244.0.0/16 via "$node"
          sudo ip route add 10.96.0.0/16 via "$node"
      - name: Run the deploy suite
        # Root installs the services, and may create the clients' user namespaces.
        run: |
          sudo env CI=true "PATH=$PATH" npm run suite -- deploy --only readme,local,recovery,cluster \
            --kubeconfig "$RUNNER_TEMP/kubeconfig" --image moldau:test

  # Runs the image suite on a Docker engine. The job `ci` has none, so it uses buildah.
  image:
    # The runner has Docker with Compose, Java with Maven, and Python.
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version-file: test/operations/image/modules/go/go.mod
          cache: false
      - run: sudo apt-get update && sudo apt-get install -y kcat
      - run: npm run suite -- image

  # Runs the README's two commands on a fresh checkout, in a path with a space and Korean letters.
  readme:
    name: readme (${{ matrix.os }})
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    defaults:
      run:
        shell: bash
        working-directory: 내 프로젝트
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          path: 내 프로젝트
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 20
          package-manager-cache: false
      - name: Start a broker, and produce and consume a record
        timeout-minutes: 15
        run: |
          npm start -- --data "$RUNNER_TEMP/data" > start.log 2>&1 &
          trap 'cat start.log' EXIT
          until grep -q '^READY' start.log; do kill -0 $!; sleep 1; done
          echo hello | npm run -s moldau -- produce greetings
          npm run -s moldau -- consume greetings --from earliest --exit | grep hello
          kill $!
      - run: npm test
