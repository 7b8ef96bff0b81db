# SPDX-License-Identifier: MIT
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/tests.yml
    with:
      deep: true

  packages:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container: debian:12
    steps:
      - uses: actions/checkout@v7
      - run: packaging/make-packages build/packages
      - name: The tag names this version
        run: test "$(build/release/klock --version)" = "klock ${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ matrix.runner }}
          path: build/packages/klock*
          if-no-files-found: error

  installed:
    needs: packages
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        image: ["debian:12", "fedora:latest", "alpine:latest"]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: packages-${{ matrix.runner }}
          path: build/packages
      - run: sudo apt-get -q update && sudo apt-get -q -y install --no-install-recommends python3-redis redis-server
      - run: /usr/bin/python3 tests/package/in_container.py ${{ matrix.image }} build/packages

  publish:
    needs: [tests, installed]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: sha256sum klock* >SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." klock* SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
