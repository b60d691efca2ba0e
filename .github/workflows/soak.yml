# Runs the long random searches, and the tests with Docker that are too slow for every change.
name: Soak

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # ci.yml explains the container.
      - name: Run .ci/run soak
        run: >-
          docker run --rm --init --privileged --cgroupns host --shm-size 1g
          --volume /var/lib/docker --volume "$PWD:/checkout:ro" debian:12
          sh -c 'cp -r /checkout /simswarm && /simswarm/.ci/run soak'
