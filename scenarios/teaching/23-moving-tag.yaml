simswarm: 1
name: moving-tag
title: A new image is pushed under the same tag
question: Which services get the new image, and when?
look_for: >-
  `pinned` has the digest that the tag had when it was deployed, so a restarted task and `--force` keep the old image. Only
  `--image` with the same tag takes the new one. `loose` was created with `--no-resolve-image`: each start pulls the tag, and
  one crashed container is enough to run two versions side by side.
until: 90s
cluster: {managers: 1, workers: 2}
stack:
  services:
    pinned: {image: "shop/web:stable", deploy: {replicas: 2}}
events:
  - {at: 1s, docker: "service create --name loose --replicas 2 --no-resolve-image shop/web:stable"}
  - {id: push, at: 10s, push: {"shop/web:stable": {listen: 1s}}}
  - {at: 15s, container: pinned.1}
  - {id: crash, at: 15s, container: loose.1}
  - {at: 30s, update: {service: pinned, force: true}}
  - {id: same-tag, at: 60s, update: {service: pinned, image: "shop/web:stable"}}
expect:
  - {name: a pinned service keeps its version, always: services.pinned.versions <= 1, during: push..same-tag}
  - {name: an unpinned one runs two, eventually: services.loose.versions == 2, after: crash, within: 15s}
  - {name: the same tag is rolled out again, eventually: services.pinned.versions == 2, after: same-tag, within: 15s}
  - {name: the update ends, at_end: services.pinned.versions == 1 && services.pinned.running == 2}
