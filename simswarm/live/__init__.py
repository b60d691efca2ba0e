"""Real runs, and the validation of the simulation against them.

`support` rejects what can't run live, `runner` plays a scenario in real time, `traffic` sends its
requests, and `keeper` restarts nodes between runs. `hosts` creates the containers that act as
machines, and `supervisor` controls the nodes in them. `docker_swarm` runs the same scenario on
Docker's own swarm mode. `validate` evaluates real runs against simulated runs, using the facts that
`compare` extracts. `from_swarm` copies an existing swarm into a scenario.

Not here: the code that runs inside a host (`worlds/live/`).
"""
