# Question: how does the update of a global service proceed while node availability changes?
# Also recorded on a real six-node swarm on one busy machine; `images` has the container timings measured there.
simswarm: 1
name: global-updates
title: A global service is updated while nodes are drained and paused
cluster: {managers: 3, workers: 3, leader: m1, engine: "20.10"}
images:
  lab/web:v1: &web {pull: 0s, start: {p50: 500ms, p99: 3s}, listen: 0s, stop: 100ms..500ms}
  lab/web:v2: *web
  lab/web:v3: *web
events:
  - at: 1s
    docker: service create --name glob --mode global --update-parallelism 2 --update-delay 1s
      --update-monitor 1s lab/web:v1
  - {at: 4s, docker: service update --image lab/web:v2 glob}
  - {at: 7s, docker: node update --availability drain w1}
  - {at: 22s, docker: node update --availability pause w2}
  - {at: 22100ms, docker: service update --image lab/web:v3 glob}
  - {at: 40s, docker: node update --availability active w1}
  - {at: 45s, docker: node update --availability active w2}
until: 53s
expect:
  - {name: everywhere, at_end: services.glob.running == 6}
