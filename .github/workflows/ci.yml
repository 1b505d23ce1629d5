name: CI

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  tests:
    name: Checks and tests
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The image has the newest supported Python in /usr/local, and Debian 12 has the oldest.
    # The tests install Debian packages, and create network namespaces and mounts as root.
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # The checkout belongs to the runner's user, and Git runs as root. GIT_CONFIG_* variables
      # would not reach the process that reads the source of a local clone.
      - run: git config --system --add safe.directory '*'
      - run: PATH="/usr/bin:$PATH" make ci

  oldest:
    name: Unit tests on the oldest Python
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: python:3.11-bookworm
      options: --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - run: make test

  release:
    name: Release files and workflows
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: make check-workflows
      - run: make release ENGINE=none
