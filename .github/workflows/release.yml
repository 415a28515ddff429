# Builds and tests a release when a version tag is pushed, and attaches the files to a draft GitHub release.
# See docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 24
      - name: Check the tag and extract the release notes
        run: npm run --silent release:version -- --notes "$GITHUB_REF_NAME" > "$RUNNER_TEMP/notes.md"
      - name: Build
        run: npm run --silent release -- --verify-node --out "$RUNNER_TEMP/files"
      - name: Test the built files
        run: npm run --silent suite -- release --from "$RUNNER_TEMP/files"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: release
          path: |
            ${{ runner.temp }}/files/
            ${{ runner.temp }}/notes.md
          if-no-files-found: error

  # Only this job has write access. It runs no code from the repository or its dependencies.
  draft:
    needs: [ci, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
      - name: Create the draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          flags=(--draft --verify-tag --title "Moldau ${GITHUB_REF_NAME#v}" --notes-file notes.md)
          if [[ $GITHUB_REF_NAME == *-* ]]; then flags+=(--prerelease); fi
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" files/*
