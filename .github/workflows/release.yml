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
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version: 24
      - name: Check the tag and extract the release notes
        run: npm run --silent release:version -- --notes "$GITHUB_REF_NAME" > "$RUNNER_TEMP/notes.md"
      - name: Build
        run: npm run --silent release -- --out "$RUNNER_TEMP/files"
      - name: Test the built files
        run: npm run --silent suite -- release --from "$RUNNER_TEMP/files"
      - uses: actions/upload-artifact@v4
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
      - uses: actions/download-artifact@v4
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
