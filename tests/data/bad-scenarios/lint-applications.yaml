# expect: W230 14:32 requests will fail; attach both services to a common network, or set `calls` explicitly
# expect: W233 21:1 if any one is sufficient, write {any_of: [zk1, zk2]} in queue's calls
# expect: W230 23:17 attach both services to a common network
# expect: W231 23:25 requests can reach any of them; if that is not intended, use a service name
# expect: W232 23:39 these services may never start; remove one of the `needs` entries
# expect: W232 23:39 enable the health check, or change 'unhealthy' to 'exit'
# expect: W230 26:10 attach both services to a common network
# expect: W216 26:24 did you mean 80?
# expect: W204 28:10 services: proxy, web, api, db, zk1, zk2, …
simswarm: 1
stack:
  services:
    proxy: {image: "traefik:3", ports: ["80:80"], networks: [front]}
    web: {image: "shop/web:1", environment: {DB_HOST: db}, networks: {back: {aliases: [app]}}}
    api: {image: "shop/api:1", healthcheck: {disable: true}, networks: [back]}
    db: {image: "shop/db:1"}
    zk1: {image: "zk:1", networks: {back: {aliases: [zk]}}}
    zk2: {image: "zk:1", networks: {back: {aliases: [zk]}}}
    queue: {image: "queue:1", environment: {A: "zk1:2181", B: "zk2:2181"}, networks: {back: {aliases: [app]}}}
  networks: {front: {}, back: {}}
applications:
  web: {needs: {api: exit}}
  api: {calls: [db, zk, app], needs: {web: unhealthy}}
  zk1: {state: {quorum: [zk]}}
traffic:
  - {to: web, through: proxy, port: 81, rate: 1/s}
  - {to: tasks.api, via: dnsrr, rate: 1/s}
  - {to: tasks.api, rate: 1/s}
