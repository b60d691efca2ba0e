"""Allocates what tasks need before they can be placed: subnets, addresses and published ports.

Reading order: `networks` (subnets and the addresses in them), `services` (ports and virtual
addresses), `allocator` (addresses of tasks and nodes, and the control loop).

Source: swarmkit manager/allocator.
"""
