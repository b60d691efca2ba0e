# moby/moby#32158: "Swarm replica goes in restart loop when it cannot retrieve image after service update"
# By default, a failed update is paused, not rolled back. The slot that was updated first keeps trying to pull
# an image that doesn't exist, and the other slots keep the old version. This continues until an operator
# intervenes.
simswarm: 1
name: update-stuck
title: A typo in the tag leaves an update half done
cluster: {managers: 1, workers: 3, engine: "20.10"}
stack:
  services:
    api: {image: "api:1", deploy: {replicas: 3}}
images: {"api:1.O": {pull: missing}}
events:
  - {id: typo, at: 20s, docker: "service update --image api:1.O api"}
  - {id: person, at: 2m, docker: service rollback api}
expect:
  - {name: it is paused, update: {service: api, state: paused, after: typo, within: 20s}}
  - {name: two of three go on, always: "services.api.running == 2", during: 30s..120s}
  - {name: it tries again and again, eventually: "services.api.failed >= 4", after: typo, within: 60s}
  - {name: a rollback mends it, running: {service: api, exactly: 3, image: "api:1", after: person, within: 30s}}
