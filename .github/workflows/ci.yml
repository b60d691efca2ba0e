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
  # The README's two commands, without root, and with the limits of a laptop.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.15"]
    env:
      LANG: C
    steps:
      - uses: actions/checkout@v4
        with:
          path: my projects/simswarm
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: ${{ matrix.python }}
      - name: Run make demo and make test
        working-directory: my projects/simswarm
        run: |
          ulimit -Sn 256
          make demo
          make test
      # mypy checks the package for the oldest Python, so it needs that Python's libraries.
      - if: matrix.python == '3.11'
        working-directory: my projects/simswarm
        run: make lint

  smoke:
    runs-on: ${{ matrix.system }}
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        system: [windows-latest, macos-latest]
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.14" # the newest with wheels of all dependencies on these systems
      - name: Install without a compiler
        run: python -m pip install --only-binary=":all:" ".[test,play]"
      - run: python tests/smoke.py

  test-long:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        part: [core, audits, hunt, lab, live, play, serve, sweeps, testing]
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
