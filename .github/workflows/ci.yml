name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [core, analysis, hunt, lab, live, play, serve, testing]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # .ci/run installs Debian's packages and starts its own dockerd, so it runs as root in a
      # privileged container. The copy belongs to root, as git demands.
      - name: Run .ci/run ${{ matrix.part }}
        run: >-
          docker run --rm --init --privileged --cgroupns host --shm-size 1g
          --volume /var/lib/docker --volume "$PWD:/checkout:ro" debian:12
          sh -c 'cp -r /checkout /simswarm && /simswarm/.ci/run ${{ matrix.part }}'
