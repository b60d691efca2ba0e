# Question: which tasks does `on-failure` replace after `systemctl restart docker`?
# The expectations also held on Docker Engine 28; `simswarm validate` repeats that comparison.
simswarm: 1
name: clean-restart
title: A clean restart of dockerd loses the on-failure tasks that are on a network
begin: converged
cluster: {managers: 1, workers: 1, engine: "28"}
images:
  lab/web:v1: {pull: 0s, listen: 0s}
events:
  - {at: 0s, docker: network create -d overlay front}
  - at: 1s
    docker: >-
      service create --name web --network front --endpoint-mode dnsrr --constraint node.role==worker
      --restart-condition on-failure lab/web:v1
  - at: 1s
    docker: >-
      service create --name plain --constraint node.role==worker --restart-condition on-failure lab/web:v1
  - {id: upgrade, at: 10s, crash: {target: w1, graceful: true}, for: 3s}
until: 40s
expect:
  - {name: on a network it is lost, at_end: "services.web.running == 0 && services.web.failed == 0"}
  - {name: without one it is replaced, at_end: "services.plain.running == 1 && services.plain.failed == 1"}
