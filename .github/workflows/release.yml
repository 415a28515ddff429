# Builds, tests and publishes a release when a version tag is pushed. See docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

env:
  OCI_NAMESPACE: ${{ vars.OCI_NAMESPACE }}

defaults:
  run:
    shell: bash

jobs:
  ci:
    uses: ./.github/workflows/ci.yml
    with:
      tier: wide

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      - name: Check the tag and extract the release notes
        run: npm run --silent release:version -- --notes "$GITHUB_REF_NAME" > "$RUNNER_TEMP/notes.md"
      - name: Check that the manifests name this repository, as provenance requires
        run: diff <(jq -r .repository package.json) <(echo "github:$GITHUB_REPOSITORY")
      - name: Install the emulator for the arm64 image
        run: sudo apt-get update && sudo apt-get install --yes qemu-user-static
      - name: Build
        run: npm run --silent release -- --verify-node --oci "$OCI_NAMESPACE" --out "$RUNNER_TEMP/files"
      - name: Test the built files
        run: npm run --silent suite -- release --from "$RUNNER_TEMP/files"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: |
            ${{ runner.temp }}/files/
            ${{ runner.temp }}/notes.md
          if-no-files-found: error

  # Only this job and the next have write access. They install no dependency, and run none.
  publish:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
      attestations: write
      # For signing the attestations, and for npm's trusted publishing.
      id-token: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: ${{ runner.temp }}
      - name: Attest the archives, the SBOMs and the tarballs
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: ${{ runner.temp }}/files/SHA256SUMS
      - name: Publish the image, the chart and the npm packages
        env:
          # It names the host of its password, so a wrong OCI_NAMESPACE receives none.
          OCI_AUTH: ${{ secrets.OCI_AUTH }}
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          export REGISTRY_AUTH_FILE=$RUNNER_TEMP/auth.json HELM_REGISTRY_CONFIG=$RUNNER_TEMP/auth.json
          cat >"$REGISTRY_AUTH_FILE" <<<"${OCI_AUTH:?Set this secret, as docs/internals/releasing.md describes.}"
          registry=$(npm config get registry)
          if [[ $NPM_TOKEN ]]; then npm config set "${registry#*:}:_authToken" "$NPM_TOKEN"; fi
          node tools/release/publish.ts "$RUNNER_TEMP/files" --registry "$registry" --provenance --oci
          # A push creates the manifests, so their digests are known only now.
          for name in "$OCI_NAMESPACE"/{moldau,charts/moldau}; do
            digest=$(skopeo inspect --raw "docker://$name:${GITHUB_REF_NAME#v}" | sha256sum)
            echo "${digest%% *}  $name"
          done >"$RUNNER_TEMP/manifests"
      - name: Attest the image and the chart
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: ${{ runner.temp }}/manifests
      - name: Publish the archives
        working-directory: ${{ runner.temp }}
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          flags=(--verify-tag --title "Moldau ${GITHUB_REF_NAME#v}" --notes-file notes.md)
          if [[ $GITHUB_REF_NAME == *-* ]]; then flags+=(--prerelease); fi
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" files/*.{tar.gz,tgz,json} files/SHA256SUMS

  # The first time, this also changes the installation instructions to `npx moldau init`.
  record:
    needs: publish
    if: ${{ !contains(github.ref_name, '-') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
      # A push of a workflow starts no other workflow, so this job starts the one for the site.
      actions: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          ref: main
          fetch-depth: 0
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      - name: Record the release on main
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          node tools/release/set-version.ts --record "$GITHUB_REF_NAME"
          git config user.name 'github-actions[bot]'
          git config user.email '41898282+github-actions[bot]@users.noreply.github.com'
          git diff --quiet || git commit --all --message "release: record ${GITHUB_REF_NAME#v} as published"
          git push origin main
          gh workflow run pages.yml --ref main
