# Question: which rolling updates lose requests?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
# The service `client` represents the containers, one per host, that made the DNS lookups and requests there.
simswarm: 1
name: nb-names-update
title: Five rolling updates of a server that needs 2 s to listen
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/client:v1: {pull: 0s}
  lab/web:v1: &web {pull: 0s, start: {p50: 700ms, p99: 3s}, stop: 30ms..300ms, listen: 2s}
  lab/web:v2: *web
  lab/checked:v1: &checked {<<: *web, healthy: 2s..3s}
  lab/checked:v2: *checked
  lab/lingering:v1: &lingering {<<: *checked, stop: 3s}  # serves for 3 s after SIGTERM
  lab/lingering:v2: *lingering
traffic:
  - {to: labels.asked==yes, rate: 40/s, via: dnsrr, from: client, timeout: 1s}
events:
  - {at: 0s, docker: network create -d overlay --attachable appnet}
  - {at: 1s, docker: service create --name client --mode global --network appnet lab/client:v1}
  - {at: 4s, docker: service create --name u1 --label asked=yes --replicas 4 --network appnet --endpoint-mode dnsrr --update-order stop-first lab/web:v1}
  - {at: 14s, docker: service update --image lab/web:v2 u1}
  - {at: 46s, docker: service rm u1}
  - {at: 51s, docker: service create --name u2 --label asked=yes --replicas 4 --network appnet --endpoint-mode dnsrr --update-order start-first lab/web:v1}
  - {at: 61s, docker: service update --image lab/web:v2 u2}
  - {at: 79s, docker: service rm u2}
  - {at: 84s, docker: service create --name u3 --label asked=yes --replicas 4 --network appnet --endpoint-mode dnsrr --update-order stop-first --health-cmd true --health-interval 500ms --health-timeout 1s --health-retries 5 --health-start-period 10s lab/checked:v1}
  - {at: 94s, docker: service update --image lab/checked:v2 u3}
  - {at: 140s, docker: service rm u3}
  - {at: 145s, docker: service create --name u4 --label asked=yes --replicas 4 --network appnet --endpoint-mode dnsrr --update-order start-first --health-cmd true --health-interval 500ms --health-timeout 1s --health-retries 5 --health-start-period 10s lab/checked:v1}
  - {at: 155s, docker: service update --image lab/checked:v2 u4}
  - {at: 185s, docker: service rm u4}
  - {at: 190s, docker: service create --name u5 --label asked=yes --replicas 4 --network appnet --endpoint-mode dnsrr --update-order start-first --health-cmd true --health-interval 500ms --health-timeout 1s --health-retries 5 --health-start-period 10s lab/lingering:v1}
  - {at: 200s, docker: service update --image lab/lingering:v2 u5}
  - {at: 234s, docker: service rm u5}
until: 243s
expect:
  - {name: the last update completes, update: {service: u5, state: completed}}
