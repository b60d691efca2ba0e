simswarm: 1
title: The three machines of the Engine API recordings
cluster:
  engine: "20.10"
  managers: 1
  workers: 2
  formed: false
  node: {cpus: 2, boot: 0s}  # only their daemons were restarted
images:
  "sleeper:1": &sleeper
    pull: 20ms
    command:
      - /bin/sh
      - -c
      - trap "exit 0" TERM INT; echo started $HOSTNAME; echo warming up >&2; sleep 1000000 & wait
  "sleeper:2": *sleeper
  "localhost:5000/web:1": *sleeper
  "localhost:5000/web:2": *sleeper
  "localhost:5000/nosuch:1": {pull: missing}
  "nosuchimage:9": {pull: missing}
