# Can I lose any one worker? Run it with `simswarm sweep`.
simswarm: 1
begin: converged
cluster:
  managers: 1
  workers: 3
  nodes: {w1: {labels: {db: "true"}}}
copy: {nodes: {m1: {availability: drain}}}
stack:
  services:
    db: {image: "shop/db:1", deploy: {placement: {constraints: [node.labels.db == true]}}}
    web: {image: "shop/web:1", deploy: {replicas: 5, resources: {reservations: {cpus: "1.5"}}}}
events:
  - {id: outage, at: 10s, crash: w1}
expect:
  - converged: {after: outage, within: 1m}
  - availability: {service: web, min: 50%}
sweep: {seeds: 1..1, grid: {events.outage.crash: [w1, w2, w3]}}
