simswarm: 1
name: sites
title: Three sites lose one worker at a time
question: Which node takes which site down, although every site has two replicas?
begin: converged
cluster: {managers: 3, workers: 3}
stack:
  services:
    traefik:
      image: traefik:v3
      command: [--providers.swarm.exposedByDefault=false, --providers.swarm.refreshSeconds=1]
      ports: ["80:80"]
      volumes: ["/var/run/docker.sock:/var/run/docker.sock"]
      deploy: {mode: global, placement: {constraints: [node.role == manager]}}
    blog:
      image: example/blog:1
      deploy:
        replicas: 2
        placement: {constraints: [node.role == worker]}
        labels:
          traefik.enable: "true"
          traefik.swarm.lbswarm: "true"
          traefik.http.routers.blog.rule: Host(`blog.example.com`)
          traefik.http.services.blog.loadbalancer.server.port: "80"
    shop:
      image: example/shop:1
      environment: {DB_HOST: db}
      deploy:
        replicas: 2
        placement: {constraints: [node.role == worker]}
        labels:
          traefik.enable: "true"
          traefik.swarm.lbswarm: "true"
          traefik.http.routers.shop.rule: Host(`shop.example.com`)
          traefik.http.services.shop.loadbalancer.server.port: "80"
    db:
      image: postgres:17
      environment: {POSTGRES_HOST_AUTH_METHOD: trust}
      volumes: ["data:/var/lib/postgresql/data"]
      deploy: {placement: {constraints: [node.hostname == w1]}}
    wiki:
      image: example/wiki:1
      deploy:
        replicas: 2
        placement: {constraints: [node.role == worker]}
        labels:
          traefik.enable: "true"
          traefik.swarm.lbswarm: "true"
          traefik.http.routers.wiki.rule: Host(`wiki.example.com`)
          traefik.http.routers.wiki.middlewares: sign-in
          traefik.http.middlewares.sign-in.forwardauth.address: http://sso:4180
          traefik.http.services.wiki.loadbalancer.server.port: "80"
    sso:
      image: example/sso:1
      deploy: {placement: {constraints: [node.hostname == w2]}}
  volumes: {data: {}}
applications:
  shop: {calls: [db]}
traffic:
  - {name: blog, to: blog, through: traefik, rate: 1/s}
  - {name: shop, to: shop, through: traefik, rate: 1/s}
  - {name: wiki, to: wiki, through: traefik, rate: 1/s}
events:
  - {id: outage, at: 10s, crash: each(workers), for: 1m}
expect:
  - {name: blog stays up, availability: {flow: blog, failed_requests: 12, during: outage}}
  - {name: shop is back in 80 s, availability: {flow: shop, max_downtime: 80s, during: outage}}
  - {name: wiki is back in 80 s, availability: {flow: wiki, max_downtime: 80s, during: outage}}
look_for: >-
  A site that loses one of its replicas loses a few requests, until gossip has declared the node dead. But the shop also
  needs its database, which is pinned to w1, and Traefik sends every request for the wiki to sso first, which is pinned
  to w2. Each of these sites is down until that node is back.
