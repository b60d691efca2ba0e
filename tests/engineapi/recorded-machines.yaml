simswarm: 1
title: The three machines of the Engine API recordings
cluster:
  managers: 1
  workers: 2
  formed: false
  nodes: {m1: {cpus: 2}, w1: {cpus: 2}, w2: {cpus: 2}}
images:
  "sleeper:1": {pull: 20ms}
  "sleeper:2": {pull: 20ms}
  "localhost:5000/web:1": {pull: 20ms}
  "localhost:5000/web:2": {pull: 20ms}
  "localhost:5000/nosuch:1": {pull: missing}
  "nosuchimage:9": {pull: missing}
