"""Simulates application traffic: client requests, and the applications that serve them.

    client ──> load balancer ──> entry node's tables ──> link ──> server ──> its calls ──> …
    client.py  balancer.py       routing.py              tcp.py   servers.py

A request together with its response is an exchange (`exchange.py`). The caller's node routes the
request with the tables that it has learned through gossip, and the response is routed with the
tables of the server's node. Success depends on the actual state of the links and the container, so
a node with stale tables loses requests, as in a real swarm. Swarm itself never sees this traffic.

    via ingress   published port of any node ──> its load balancer ──> a task
    via host      port that a task publishes on its own node ──> that task
    via vip       container ──> its node's DNS ──> virtual IP, load balancer ──> a task
    via dnsrr     container ──> its node's DNS ──> one of the tasks' addresses
"""
