"""Short scenarios whose verdicts depend on the seed."""

SWARM = """\
simswarm: 1
cluster: {managers: 1, workers: 3}
begin: converged
stack: {services: {db: {image: "db:1"}}}
until: 2s
"""
LUCKY = SWARM + "expect: [{name: elsewhere, placement: {service: db, never: [w3]}}]\n"
"""Passes unless the seed places the task on w3."""
SOUND = SWARM + "expect: [{running: {service: db, at_least: 1}}]\n"
UNLUCKY_SEED = 4


def build_scenario(workers, failing, undecided):
    """Return a scenario that fails if its task is on one node, and is undecided on another."""
    trigger = f"time >= 1.0 && tasks['db.1'].node != '{undecided}'"
    return {
        "simswarm": 1,
        "cluster": {"managers": 1, "workers": workers},
        "begin": "converged",
        "stack": {"services": {"db": {"image": "db:1"}}},
        "until": "2s",
        "events": [{"when": trigger, "note": "The task is elsewhere."}],
        "expect": [{"placement": {"service": "db", "never": [failing]}}],
    }
