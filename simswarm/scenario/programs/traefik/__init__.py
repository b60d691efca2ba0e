"""The rules by which Traefik finds its backends in a swarm.

`settings.py` reads Traefik's static configuration from its service, `backends.py` applies that
configuration to the labels of another service, and `constraints.py` evaluates the provider's
constraint expression. `scenario/programs/polling.py` combines the results with a scenario's
`resolve`.

All services share the names of routers, load balancers and middlewares. `definitions.py` parses
them, `table.py` joins them and finds the `faults.py` of routers, and `routers.py` and `failover.py`
answer questions about a service's spec.

Source: Traefik 2.11 and 3.7 (pkg/provider/docker, pkg/provider/constraints, pkg/cli).
"""
