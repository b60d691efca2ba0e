# moby/moby#30916: the label was set as `node.labels.db=mysql`, so its name is `node.labels.db`, but the
# constraint `node.labels.db == mysql` requires a label named `db`. No error is reported: the tasks stay
# pending, and the reason appears only in `docker service ps --no-trunc` (moby/moby#33807).
simswarm: 1
name: wrong-constraint
title: A misnamed node label leaves a constraint unsatisfiable
cluster: {managers: 1, workers: 3, engine: "20.10"}
stack:
  services:
    db: {image: "mysql:8", deploy: {replicas: 2, placement: {constraints: [node.labels.db == mysql]}}}
events:
  - {id: typed, at: 20s, docker: node update --label-add node.labels.db=mysql w1}
  - {id: meant, at: 80s, docker: node update --label-add db=mysql w1}
expect:
  - {name: it waits, always: "services.db.pending == 2", during: 5s..80s}
  - {name: the right name works at once, running: {service: db, exactly: 2, after: meant, within: 10s}}
  - {placement: {service: db, only: [w1]}}
