name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}

# Each check that the release gate samples runs here in full. A hosted runner ends a job after six hours.
jobs:
  audit:
    name: Known vulnerabilities in the locked dependencies
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: make audit

  simulator:
    name: New simulator seeds
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: make sim ARGS=--seeds=500

  soak:
    name: Soak of the compiled build
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: make soak

  checks:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        target: [mutants, explore, object-stores, generated-clients]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: "26"
      - run: make "$TARGET" SECONDS=3600
        env:
          TARGET: ${{ matrix.target }}

  accidents:
    name: Accidents (${{ matrix.setup }})
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    strategy:
      fail-fast: false
      matrix:
        setup: [formed, no_wait, grown, restored, five]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: make accidents ARGS="--setup $SETUP"
        env:
          SETUP: ${{ matrix.setup }}

  processes:
    name: make ${{ matrix.target }} ${{ matrix.variable }}
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    strategy:
      fail-fast: false
      matrix:
        include:
          # With ARGS, test-long leaves the accidents to their own jobs.
          - { target: test-long, variable: ARGS=tests/deploy }
          - { target: test-long, variable: ARGS=--ignore=tests/deploy }
          - { target: test-compiled, variable: COMPILE_LEVEL=3 }
          - { target: image-test, variable: COMPILED=1, packages: buildah crun debootstrap podman }
          - { target: chaos, variable: COMPILED=1 }
          - { target: upgrade, variable: COMPILED=1 }
    # These tests need root on Debian, as in ci.yml.
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: "26"
      - run: git config --system --add safe.directory '*'
      - run: apt-get update && echo "$PACKAGES" | xargs apt-get install --yes --no-install-recommends
        env:
          PACKAGES: nftables ${{ matrix.packages }}
      - run: make programs "$TARGET" "$VARIABLE"
        env:
          TARGET: ${{ matrix.target }}
          VARIABLE: ${{ matrix.variable }}

  installs:
    name: Every installation method, with the oldest and newest dependencies
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: make installs

  kind:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        target: [kind, kind-test] # The first has the real Prometheus and Grafana.
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - uses: helm/kind-action@ea822c7bf1874f08e5a491df991c228edffc3376 # v1.15.2
        with:
          install_only: true
          ignore_failed_clean: true # It would fail to delete a registry that it did not create.
      - run: make "$TARGET"
        env:
          TARGET: ${{ matrix.target }}
