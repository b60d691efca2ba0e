"""Generates scenarios in which a manager is backed up, lost and restored.

    10 s        the backup, within moments of an operation such as an update or a promotion
    12 to 20 s  changes that the backup lacks
    24 s        the disaster; other managers may survive it
    26 s        the restore and the restart; a locked manager is unlocked at 32 s
    34 s        `--force-new-cluster`, in some scenarios
    40 to 44 s  changes of the restored swarm

Events that may fail say so: the operations are drawn without regard to each other.
"""

from __future__ import annotations

from random import Random

ROOT_ROTATION = "swarm ca --rotate --detach"
OPERATIONS = (
    {"update": {"service": "web", "image": "app:2"}},
    {"scale": {"web": 4}},
    {"scale": {"web": 1}},
    {"drain": "w1"},
    {"join": {"node": "w3", "role": "worker"}},
    {"join": {"node": "m4", "role": "manager"}},
    {"promote": "w1"},
    {"promote": "w2"},
    {"remove": "web"},
    {"docker": "service create -d --name job --mode replicated-job --replicas 2 app:1"},
    {"docker": "swarm join-token --rotate worker"},
    {"docker": ROOT_ROTATION},
)

DAMAGES = ({"lose": "disk"}, {"lose": "disk"}, {}, {"containers": "stop"})


def generate_restore(random: Random) -> dict:
    """Return a scenario with one backup and its restore."""
    managers = random.choice((1, 3))
    node = f"m{random.randint(1, managers)}"
    others = [f"m{number}" for number in range(1, managers + 1) if f"m{number}" != node]
    operations = [*OPERATIONS, *({"demote": other} for other in others)]
    first, *later = random.sample(operations, 4)
    # Most operations take a few milliseconds, and updates a few seconds.
    lead = round(10 ** random.uniform(-3, 0.5), 4)
    events = [(10 - lead, first), (10, {"id": "nightly", "backup": node})]
    events += [(round(random.uniform(12, 20), 3), operation) for operation in later]

    if others and random.random() < 0.2:
        events.append((11, {"partition": [others[-1]], "for": "14s"}))  # a survivor that lags

    lost = random.choice(("managers", "managers", node, [node, *others[:1]]))
    events.append((24, {"crash": {"target": lost, **random.choice(DAMAGES)}}))
    events += [(26, {"restore": {"node": node, "from": "nightly"}}), (26, {"restart": node})]
    if random.random() < 0.15:
        unlock = {"command": f"--host {node} swarm unlock", "input": "key"}
        events.append((2, {"docker": "swarm update --autolock"}))
        events.append((5, {"id": "key", "docker": "swarm unlock-key -q"}))
        events.append((15, {"docker": "swarm unlock-key -q --rotate"}))
        events.append((32, {"docker": unlock}))
    if random.random() < 0.6:
        events.append((34, {"docker": f"--host {node} swarm init --force-new-cluster"}))
    if random.random() < 0.3:
        events.append((40, {"join": {"node": "m5", "role": "manager"}}))
    events.append((44, {"docker": f"--host {node} service create -d --name after app:1"}))

    cluster = {"managers": managers, "workers": 2}
    if random.random() < 0.4:
        interval = random.choice((3, 10))
        cluster["raft"] = {"snapshot_interval": interval, "log_entries_for_slow_followers": 2}
    return {
        "simswarm": 1,
        "seed": random.randrange(1000),
        "cluster": cluster,
        "stack": {"services": {"web": {"image": "app:1", "deploy": {"replicas": 2}}}},
        "events": [{"at": f"{at:.4f}s", "may_fail": True, **event} for at, event in events],
        "until": "100s",
    }
