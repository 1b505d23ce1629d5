name: Release
run-name: ${{ github.event_name == 'push' && 'Release' || 'Dry run on' }} ${{ github.ref_name }}

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch: # A manual start is a dry run, which publishes nothing, even on a tag.

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}

# make reads these variables from the environment.
env:
  RELEASE_TAG: ${{ github.event_name == 'push' && github.ref_name || '' }}
  SOURCE: ${{ github.server_url }}/${{ github.repository }}
  REGISTRY: ${{ vars.REGISTRY_HOST }}/${{ github.repository }}
  PYPI: ${{ vars.PYPI == '1' && '1' || '0' }}

jobs:
  image:
    name: Image on ${{ matrix.runner }}
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm] # Compiling under emulation would be too slow.
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - run: make release-image
      - run: make release-image-test
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: image-${{ matrix.runner }}
          path: dist/*.oci.tar
          if-no-files-found: error

  publish:
    name: Build, sign and push
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      id-token: write # to sign without a key
      packages: write # to push the images and the chart
    outputs:
      # The signed notes say whether the release is on PyPI, and the variable can change before a re-run.
      pypi: ${{ env.PYPI }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          pattern: image-*
          merge-multiple: true
          path: build/images
      # This fails if REGISTRY_HOST is not set, so the login never goes to a default registry.
      - run: make release IMAGES=build/images
      - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
      - uses: docker/login-action@8aa5831fb8d48d8f76594c7ddde61ae58019f550 # v4.8.0
        with:
          registry: ${{ vars.REGISTRY_HOST }}
          username: ${{ github.actor }}
          password: ${{ github.token }}
      # This check belongs in the job that pushes, because a re-run can start with any job.
      - run: make check-unpublished
        if: github.event_name == 'push'
        env:
          GH_TOKEN: ${{ github.token }}
      - run: make publish SIGN=1
        if: github.event_name == 'push'
      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: release
          path: dist/
          if-no-files-found: error

  pypi:
    name: Upload ${{ matrix.package }} to PyPI
    needs: publish
    if: github.event_name == 'push' && needs.publish.outputs.pypi == '1'
    strategy:
      fail-fast: false
      matrix:
        package: [kvorum, kvorum-client]
    # PyPI accepts only one pending publisher for each workflow and environment.
    environment: pypi-${{ matrix.package }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      id-token: write # for trusted publishing
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: release
          path: dist
      - run: make pypi
        env:
          PACKAGE: ${{ matrix.package }}

  # This comes last, because the release notes say what is published.
  github:
    name: Create the release
    needs: [publish, pypi]
    if: >-
      !cancelled() && github.event_name == 'push' && needs.publish.result == 'success'
      && (needs.pypi.result == 'success' || needs.publish.outputs.pypi == '0')
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write # to create the release
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          name: release
          path: dist
      - run: make github-release
        env:
          GH_TOKEN: ${{ github.token }}
