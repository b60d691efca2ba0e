"""Requests to services, routed by the tables of the node where they enter.

    via ingress   published port of any node ──> its load balancer ──> a task
    via host      port that a task publishes on its own node ──> that task
    via vip       container ──> its node's DNS ──> virtual IP, load balancer ──> a task
    via dnsrr     container ──> its node's DNS ──> one of the tasks' addresses

The entry node decides with what gossip has told it (`routing.py`). The real state of the links and
of the container decides if the request succeeds (`client.py`). So a node with stale tables loses
requests, as in a real swarm.
"""
