"""Reduces the configuration files of nginx, Caddy and HAProxy to the hosts of their upstreams.

    configs and mounts ──mounts──> texts ──nginx, caddy, haproxy──> addresses ──reader──> hosts

`templates` and `includes` prepare the texts.

Invariants:
    I1. A locked scenario keeps only these hosts, so it replays without the files.
    I2. Only hosts that can name a service are kept. Any other is outside the swarm, and may be
        private.
    I3. Whatever can't be read or understood is recorded as a gap. A run then can't pass on
        requests that end at the proxy (`programs/dead_ends.py`), or on the outage of a server that
        the gap may lead to (`programs/possible_needs.py`).

Because of I3, further programs and directives are a non-goal.
"""
