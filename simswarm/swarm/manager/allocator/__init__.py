"""Allocates the subnets, IP addresses and published ports that tasks need before scheduling.

Reading order: `networks` (subnets and the addresses in them), `services` (ports and virtual
addresses), `allocator` (addresses of tasks and nodes, and the control loop).

Source: swarmkit manager/allocator.
"""
