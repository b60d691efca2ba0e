# moby/moby#36797: after a task was killed, "the DNS is keeping the address on a container that isn't running anymore"
# The report doesn't say why; this is one way to get there. Gossip repeats a change for about a second. A node that
# misses it keeps the dead address until its tables are next synced with another node's, up to 30 s later.
# Workaround: clients that try the other addresses of a name.
simswarm: 1
name: stale-dns-entry
title: A node misses a container's exit and keeps a stale DNS entry
cluster: {managers: 1, workers: 2, engine: "20.10"}
stack:
  services:
    api:
      image: shop/api:1
      networks: [back]
      deploy: {replicas: 2, endpoint_mode: dnsrr, placement: {constraints: [node.hostname == w2]}}
  networks: {back: {}}
traffic:
  - {to: api, from: w1, via: dnsrr, rate: 20/s}
events:
  - {id: hiccup, at: 20s, partition: {groups: [w1], only: gossip}, for: 2s}
  - {id: killed, after: hiccup + 100ms, container: {target: api.1, exit: 137}}
expect:
  - {name: no request fails before, availability: {service: api, failed_requests: 0, during: 10s..hiccup}}
  - {name: the task is replaced, converged: {after: killed + 1s, within: 10s}}
  - {name: requests go to the dead address, eventually: services.api.failed_requests > 80, after: killed, within: 30s}
  - {name: a sync repairs it, availability: {service: api, failed_requests: 0, during: killed + 35s..killed + 45s}}
