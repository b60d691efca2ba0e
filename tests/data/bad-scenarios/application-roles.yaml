# expect: E181 18:16 leave out the call that customers' requests don't cause
# expect: E182 18:28 list the same members, or list them once
# expect: E181 19:16 for replicas that need each other, write state: quorum
# expect: E182 20:16 its tasks end; use a replicated service
# expect: E182 22:24 `to` is the service behind the proxy; or leave out `through`
# expect: E182 23:24 requests enter by its port: give it ports: ["80:80"]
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
