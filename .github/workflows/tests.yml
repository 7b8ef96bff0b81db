# SPDX-License-Identifier: MIT
name: tests

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: debian:12
      # The tests make namespaces and mounts, and leave orphans that somebody has to wait for.
      options: --privileged --init
    steps:
      - run: apt-get -q update && apt-get -q -y install --no-install-recommends bzip2 ca-certificates git
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0  # the released klock is built from the history
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run
