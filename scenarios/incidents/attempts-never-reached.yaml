# moby/swarmkit#2936: "max_attempt is failing when window is less than delay"
# Restart attempts are counted within the window. If the delay is as long as the window, each attempt has left
# the window before the next one starts, so the limit of three is never reached.
simswarm: 1
name: attempts-never-reached
title: A task is restarted endlessly despite max_attempts of 3
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    endless: {image: "broken:1", deploy: {restart_policy: {delay: 10s, window: 10s, max_attempts: 3}}}
    limited: {image: "broken:1", deploy: {restart_policy: {delay: 10s, window: 120s, max_attempts: 3}}}
images: {"broken:1": {pull: 0s, start: 200ms, exit: {after: 1s, code: 1}}}
until: 5m
expect:
  - {name: it goes on for ever, eventually: "services.endless.tasks == 1", after: 280s, within: 20s}
  - {name: a longer window ends it, always: "services.limited.tasks == 0", during: 60s..5m}
