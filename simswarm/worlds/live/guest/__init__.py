"""The guest agent: the first process of a host, which carries out the supervisor's orders there.

    host (a container)
    ├── guest agent      the stream to the supervisor; the end of the LAN's tunnel
    └── one boot         its own network, processes and mounts; a power loss ends all of it
        ├── dockerd      with the tasks' containers; in Docker's swarm, it is the node
        └── node         simswarm's node, unless the host is in Docker's swarm

The agent outlives every fault, so no fault hides a host from the supervisor. A boot has only the
LAN, so tasks have no way out. Not here: the supervisor's side (`live/hosts/`).
"""
