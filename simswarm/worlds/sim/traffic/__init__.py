"""Requests, and the applications that answer them. Swarm knows nothing of either.

    client ──> load balancer ──> entry node's tables ──> link ──> server ──> its calls ──> …
    client.py  balancer.py       routing.py              tcp.py   servers.py

One request from a caller to a server and back is an exchange (`exchange.py`). The caller's node
routes it with what gossip has told it, and the answer needs the tables of the server's node. The
real state of the links and of the container decides if it succeeds. So a node with stale tables
loses requests, as in a real swarm.

    via ingress   published port of any node ──> its load balancer ──> a task
    via host      port that a task publishes on its own node ──> that task
    via vip       container ──> its node's DNS ──> virtual IP, load balancer ──> a task
    via dnsrr     container ──> its node's DNS ──> one of the tasks' addresses
"""
