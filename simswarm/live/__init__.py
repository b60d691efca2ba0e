"""Run scenarios on real containers, and validate the simulation against those runs.

`preflight` checks the machines and images before a run, `support` rejects scenarios that can't run
live, `runner` runs a scenario in real time, `traffic` sends its requests, `story` tells what
happens, and `watchdog` restarts nodes between runs. `hosts` creates the containers that act as
machines, and `supervisor` controls the nodes in them. `docker_swarm` runs the same scenario on
Docker's own swarm mode. `validate` evaluates real runs against simulated runs, using the facts that
`compare` extracts. `from_swarm` copies an existing swarm into a scenario.

The code that runs inside a host is in `worlds/live/`.
"""
