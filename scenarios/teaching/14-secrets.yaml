simswarm: 1
name: secrets
title: Rotating a database password
question: Which nodes receive the password, and how is it rotated without downtime?
cluster: {managers: 3, workers: 4, nodes: {w1: {labels: {disk: ssd}}, w2: {labels: {disk: ssd}}}}
images: {"postgres:16": {healthy: 2s}}
stack:
  services:
    db:
      image: postgres:16
      secrets: [{source: password-1, target: password, mode: 0400, uid: "70"}]
      healthcheck: {test: pg_isready, interval: 1s}
      deploy:
        replicas: 2
        placement: {constraints: [node.labels.disk == ssd]}
        update_config: {order: start-first, monitor: 5s}
    web: {image: "web:1", deploy: {mode: global}}
  secrets: {password-1: {file: ./passwords/old.txt}}
events:
  - {at: 30s, docker: secret create password-2 ./passwords/new.txt}
  - {id: exchange, at: 31s, docker: "service update --secret-rm password-1 --secret-add source=password-2,target=password db"}
  - {id: gone, at: 90s, docker: secret rm password-1}
expect:
  - {name: the old one stays with the database, exposure: {secret: password-1, only: "labels.disk==ssd"}}
  - {name: so does the new one, exposure: {secret: password-2, only: "labels.disk==ssd"}}
  - {name: nobody waits for the change, availability: {service: db, min: 100%, during: exchange..end}}
  - {name: no worker knows the old one any more, exposure: {secret: password-1, only: managers, during: gone..end}}
look_for: >-
  Only nodes that run the database receive its secret, and they delete it with their last task. Secrets are
  immutable: rotation creates a second secret, and a start-first update switches to it. To see which secrets a
  stolen worker ever held, run `simswarm plot last --kind exposure`.
