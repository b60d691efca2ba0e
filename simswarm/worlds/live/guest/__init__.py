"""The guest agent: PID 1 of a host container, which executes the supervisor's commands there.

    host (a container)
    ├── guest agent      the stream to the supervisor; the endpoint of the LAN tunnel
    └── one boot         network, PID and mount namespaces; a power loss destroys them
        ├── dockerd      runs the task containers; in a real Docker swarm, it is the node
        └── node         simswarm's node, unless the host is in a real Docker swarm

The agent survives every injected fault, so the supervisor can always reach the host. A boot is
connected only to the LAN, so tasks have no external network access. The supervisor's side is
implemented in `live/hosts/`.
"""
