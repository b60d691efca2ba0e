"""The two worlds that a node can run in. They supply what `swarm` lacks: clock, chance and IO.

`sim` has simulated time, networks, disks and container engines, with their faults. `live` has real
processes, sockets, files and a Docker engine.
"""
