# moby/libnetwork#2134: "Adding a recovery mechanism for a split gossip cluster"
# All managers are stopped, and started a minute later. They announced that they were leaving, so no worker
# tries to reconnect to them, and they know only each other: there are two gossip clusters. Every node is
# ready and every task runs, but requests that enter at a manager are refused. Before that fix, the split
# lasted until the workers were restarted; now each node tries to rejoin the managers once a minute. For
# tables that stay inconsistent, see moby/moby#47728.
simswarm: 1
name: gossip-split
title: Gossip split brain after all managers restart
cluster: {managers: 3, workers: 3, engine: "20.10"}
stack:
  services:
    web:
      image: shop/web:1
      ports: ["8080:80"]
      deploy: {replicas: 3, placement: {constraints: [node.role == worker]}}
traffic:
  - {to: web, rate: 5/s}
events:
  - {id: stop, at: 10s, crash: {target: managers, graceful: true}}
  - {id: start, after: stop + 1m, restart: managers}
until: 200s
expect:
  - name: two gossip clusters of ready nodes
    eventually: nodes.m1.gossip_members == 3 && nodes.w1.gossip_members == 3 && nodes.w1.status == "ready"
    after: start
  - {name: all tasks run, running: {service: web, exactly: 3, seen_by: engines, during: stop..end}}
  - {name: one cluster again, eventually: nodes.m1.gossip_members == 6, after: start, within: 90s}
  - {name: requests succeed again, availability: {service: web, failed_requests: 0, during: 190s..end}}
