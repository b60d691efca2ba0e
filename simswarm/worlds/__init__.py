"""The two runtime environments ("worlds") that provide a node with time, randomness and I/O.

The node code in `swarm` has no access to any of these by itself. `sim` simulates time, networks,
disks and container engines, with fault injection. `live` uses real processes, sockets, files and a
Docker engine. `world` declares the interface through which the runner drives both.
"""
