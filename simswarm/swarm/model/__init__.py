"""The data model of a swarm: specs, objects, task states, resources, constraints.

Reading order: `specs`, `objects`, `resources`, `constraints`, `defaults`.
Source: swarmkit api/types.proto, api/specs.proto, api/objects.proto.
"""
