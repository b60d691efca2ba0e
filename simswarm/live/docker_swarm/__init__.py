"""Docker's own swarm on the hosts of a live swarm, behind the interface of a world.

`world` boots and crashes the engines. `translation` turns the requests of docker commands into
those of the Engine API. `polling` watches the leader, `history` turns what it sees into changes
and records, and `limits` lists what can't be done or observed.
"""
