# expect: E181 18:16 remove the call that is not triggered by client requests
# expect: E182 18:28 list the same members in both quorums, or define the quorum only once
# expect: E181 19:16 for replicas that need each other, write state: quorum
# expect: E182 20:16 a job's tasks exit when they finish; use a replicated service
# expect: E182 22:24 set `to` to the service behind the proxy, or remove `through`
# expect: E182 23:24 publish a port on the proxy, such as ports: ["80:80"]
simswarm: 1
cluster: {client: 28}
stack:
  services:
    web: {image: "shop/web:1", ports: ["80:80"]}
    api: {image: "shop/api:1"}
    db: {image: "shop/db:1"}
    job: {image: "shop/job:1", deploy: {mode: replicated-job}}
images: {"shop/job:1": {exit: 5s}}
applications:
  web: {calls: [api], state: quorum}
  api: {calls: web, state: {quorum: [web, api]}}
  db: {calls: [tasks.db]}
  job: {state: quorum}
traffic:
  - {to: web, through: web, rate: 1/s}
  - {to: web, through: api, rate: 1/s}
