name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # from release.yml

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # tests unpack earlier releases from the history
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false # root's cache would not be saved
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # The tests mount file systems, so they need root.
      - run: |
          sudo git config --system --add safe.directory "$PWD"
          sudo --set-home env PATH="$PATH" .ci/run
