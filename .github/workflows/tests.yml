# SPDX-License-Identifier: MIT
name: tests

on:
  push:
    branches: ["**"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_call:
    inputs:
      deep:
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      DEEP: ${{ github.event_name == 'schedule' || inputs.deep == true }}
    container:
      image: debian:12
      # The tests make namespaces and mounts, and leave orphans that somebody has to wait for.
      options: --privileged --init
    steps:
      - run: apt-get -q update && apt-get -q -y install --no-install-recommends bzip2 ca-certificates git
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$PWD"
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - if: env.DEEP != 'true'
        run: .ci/run
      - if: env.DEEP == 'true'
        run: tests/run deep

  newcomer:
    strategy:
      fail-fast: false
      matrix:
        image: ["debian:13", "ubuntu:24.04"]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: ${{ matrix.image }}
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
      - run: packaging/quickstart
      - run: tests/run

  dockerfile:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: DOCKER_BUILDKIT=1 docker build --target binary --output . .
      - run: tests/smoke "$PWD/klock"
      - run: docker build --tag klock .
      - run: docker run --rm klock run job -- true

  fedora:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    container:
      image: fedora:latest
      options: --init
    steps:
      - name: The packages that klock-platforms(7) lists
        run: >-
          dnf -y install gcc-c++ cmake make pkgconf-pkg-config cli11-devel hiredis-devel
          json-devel libmd-devel libpq-devel openssl-devel tomlplusplus-devel
          utf8proc-devel xxhash-devel gawk lowdown
      - uses: actions/checkout@v7
      - run: packaging/quickstart
      - run: cmake -B build && cmake --build build --parallel "$(nproc)" && ctest --test-dir build && cmake --install build
      - run: klock run job -- true
