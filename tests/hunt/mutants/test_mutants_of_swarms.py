"""Every planted control plane bug violates its invariant in a small swarm that otherwise passes."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.hunt.mutants import planted
from simswarm.runner.results.run import Run
from tests.hunt.swarm_mutants import CONTROL_PLANE_MUTANTS
from tests.oracles.runner import run_checked

UPDATE = '{id: new, at: 10s, update: {service: web, image: "w:2"}}'
FORCE = "{id: new, at: 10s, update: {service: web, force: true}}"
CRASH = "{at: 10s, crash: leader}"
EXIT = "{at: 9s, container: {target: web.1, exit: 1}}"
QUICK = "restart_policy: {delay: 0s}"


def swarm(
    deploy: str,
    *events: str,
    expect: str = "",
    images: str = "",
    cluster: str = "",
    managers: int = 1,
    until: str = "60s",
) -> str:
    """One service `web`, and what happens to it."""
    return f"""\
simswarm: 1
name: shown
until: {until}
cluster: {{managers: {managers}, workers: 2, raft: {{tick: 100ms}}, {cluster}}}
stack: {{services: {{web: {{image: "w:1", deploy: {{{deploy}}}}}}}}}
images: {{"w:2": {{start: 1s}}, "w:bad": {{exit: {{after: 1s, code: 1}}}}, {images}}}
events: [{", ".join(events)}]
expect: [{expect}]
"""


SETTLED = "{name: converged, converged: {after: 30s, within: 20s}}"
SLOW_STOP = '"w:1": {stop: 8s}'


def published(deploy: str, *events: str, managers: int = 1) -> str:
    """The same, with a port that the swarm publishes."""
    text = swarm(deploy, *events, managers=managers)
    return text.replace("deploy:", 'ports: ["80:80"], deploy:')


SECRET = """\
simswarm: 1
name: shown
until: 60s
cluster: {managers: 1, workers: 1}
stack:
  services:
    db: {image: "db:1", configs: [tuning]}
    web: {image: "w:1", deploy: {mode: global}}
  configs: {tuning: {file: tuning}}
  x-simswarm: {files: {config: {tuning: {base64: "eA=="}}}}
events: [{at: 10s, remove: db}, {at: 30s, update: {service: web, force: true}}]
"""
TWO_SECRETS = """\
simswarm: 1
name: shown
until: 60s
cluster: {managers: 1, workers: 1}
stack:
  services: {web: {image: "w:1", configs: [a, b], deploy: {replicas: 2}}}
  configs: {a: {file: a}, b: {file: b}}
  x-simswarm: {files: {config: {a: {base64: "eA=="}, b: {base64: "eQ=="}}}}
expect: [{name: converged, converged: {within: 30s}}]
"""
SHARED_CONFIG = """\
simswarm: 1
name: shown
until: 10s
cluster: {managers: 1, workers: 0}
stack:
  services: {web: {image: "w:1", configs: [a], deploy: {replicas: 2}}}
  configs: {a: {file: a}}
  x-simswarm: {files: {config: {a: {base64: "eA=="}}}}
events: [{at: 5s, container: {target: web.1, exit: 1}}]
"""
CROWDED = """\
simswarm: 1
name: shown
until: 60s
cluster: {managers: 1, workers: 2}
stack:
  services:
    db: {image: "db:1", networks: [small], deploy: {replicas: 3}}
    web: {image: "w:1", networks: [small], deploy: {replicas: 3}}
  networks: {small: {ipam: {config: [{subnet: 10.9.0.0/29}]}}}
events: [{at: 10s, remove: db}]
expect: [{name: converged, converged: {after: 10s, within: 30s}}]
"""
AWAY = """\
simswarm: 1
name: shown
until: 60s
cluster: {managers: 3, workers: 2}
events:
  - {at: 10s, crash: w1, for: 20s}
  - {at: 12s, docker: swarm ca --rotate}
"""
MANY_NODES = """\
simswarm: 1
name: shown
until: 20s
cluster: {managers: 1, workers: 32}
events: [{at: 5s, docker: swarm ca --rotate}]
"""
FOUR_CPUS = "nodes: {w1: {cpus: 4}, w2: {cpus: 4}, m1: {cpus: 4}}"
CRASHING = '"w:1": {exit: {after: 1s, code: 1}}'
SLOW_DISKS = "{at: 9s, disk: {target: managers, slow: 300ms}, for: 3s}"
LOG = "{at: 10s, docker: service create --name log --reserve-cpu 3 log}"
JOB = """{at: 5s, docker: "service create --name job --mode replicated-job \\
  --replicas 3 --max-concurrent 1 job"}"""
SHORT = "job: {exit: {after: 1s, code: 0}}"
BRIEF = '"w:1": {exit: {after: 8s}}'
AGAIN = "{at: 15s, docker: service update --force web}"
PLUGIN = 'engine: "23", volume_plugins: {csi: {}}'
DATA = "{at: 4s, docker: volume create --driver csi --type mount data}"
DRAIN_DATA = "{at: 20s, docker: volume update --availability drain data}"
STORES = [
    f'{{at: {at}s, docker: "service create --name store{at - 4} \
  --mount type=cluster,source=data,target=/data w:1"}}'
    for at in (5, 6)
]
SHOWN = {
    "O01": swarm(
        "replicas: 1",
        "{at: 10s, crash: {target: leader, lose: nothing}, for: 5s}",
        "{at: 20s, pause: leader, for: 10s}",
        managers=3,
        until="40s",
    ),
    "O04": swarm("replicas: 2", CRASH, managers=3, until="30s"),
    "O05": swarm(
        "replicas: 2",
        SLOW_DISKS,
        "{at: 10s, scale: {web: 9}}",
        "{at: 10450ms, crash: leader}",
        expect=SETTLED,
        managers=3,
    ),
    "O06": CROWDED,
    "O08": published("replicas: 3", "{at: 10s, scale: {web: 1}}"),
    "O09": published(
        "replicas: 3", "{at: 10s, crash: m1}", "{at: 30s, scale: {web: 9}}", managers=3
    ),
    "O10": swarm("replicas: 3", "{at: 10s, scale: {web: 1}}"),
    "O20": swarm(
        "replicas: 4",
        "{at: 2s, partition: [[w1, w2]], for: 43s}",
        "{at: 25s, scale: {web: 1}}",
        "{at: 28s, scale: {web: 2}}",
        expect="{name: converged, converged: {after: 45s, within: 14s}}",
    ),
    "O21": swarm(
        "replicas: 1", JOB, "{at: 20s, crash: leader}", images=SHORT, managers=3, until="35s"
    ),
    "O22": swarm("replicas: 1", "{at: 10s, container: {target: web.1, exit: 1}}"),
    "O34": swarm(
        "replicas: 2",
        "{at: 10s, partition: [[m1]], for: 5s}",
        "{at: 10100ms, docker: --host m1 service scale web=4}",
        "{at: 26s, demote: m2}",
        "{at: 33s, demote: m3}",
        "{at: 40s, container: {target: web.1, exit: 1}}",
        expect="{name: converged, converged: {after: 40s, within: 10s}}",
        managers=3,
    ),
    "O36": swarm(
        "replicas: 2",
        "{at: 10s, docker: node demote m3}",
        expect='{name: demoted, always: "raft.members == 2", during: 11s..end}',
        managers=3,
        until="25s",
    ),
    "O38": swarm(
        "replicas: 4",
        "{at: 5s, scale: {web: 2}}",
        "{at: 10s, scale: {web: 4}}",
        "{at: 80s, scale: {web: 6}}",
        until="90s",
    ),
    "O53": SECRET,
    "O140": SHARED_CONFIG,
    "O12": swarm(f"replicas: 1, {QUICK}", UPDATE, images=SLOW_STOP, cluster="task_history: 1"),
    "O13": swarm(f"replicas: 1, {QUICK}", images=CRASHING, until="30s"),
    "O14": swarm(
        'replicas: 4, resources: {reservations: {cpus: "1.5"}}',
        "{at: 10s, label: {w1: {a: b}}}",
        "{at: 20s, scale: {web: 9}}",
        cluster=FOUR_CPUS,
    ),
    "O16": swarm(
        'replicas: 2, placement: {constraints: ["node.labels.a==b"]}',
        "{at: 10s, label: {target: w1, remove: a}}",
        cluster="nodes: {w1: {labels: {a: b}}, w2: {labels: {a: b}}}",
    ),
    "O17": swarm(
        "replicas: 3", '{at: 10s, docker: "service update --constraint-add node.labels.a!=b web"}'
    ),
    "O18": swarm("replicas: 3", "{at: 10s, drain: w1}"),
    "O25": swarm(
        "replicas: 1, restart_policy: {delay: 1s, max_attempts: 2}",
        "{at: 4s, crash: leader}",
        images=CRASHING,
        managers=3,
    ),
    "O26": swarm("replicas: 2", UPDATE, images=SLOW_STOP),
    "O28": swarm("replicas: 1", UPDATE),
    "O29": swarm("replicas: 3", UPDATE),
    "O30": swarm(
        "replicas: 6, placement: {max_replicas_per_node: 2}",
        "{at: 10s, crash: w1}",
        "{at: 40s, scale: {web: 5}}",
        "{at: 45s, scale: {web: 4}}",
    ),
    "O32": swarm("replicas: 4", expect="").replace(
        "deploy:", "ports: [{target: 80, published: 80, mode: host}], deploy:"
    ),
    "O33": swarm(
        'replicas: 3, resources: {reservations: {cpus: "3"}}',
        LOG,
        "{at: 20s, remove: web}",
        cluster=FOUR_CPUS,
    ),
    "O40": swarm("replicas: 1", "{at: 10s, container: {target: web.1, exit: 1}}"),
    "O41": swarm("replicas: 3", UPDATE),
    "O42": swarm(
        "replicas: 3",
        '{at: 10s, update: {service: web, image: "w:bad"}}',
        "{at: 30s, crash: leader}",
        managers=3,
        until="40s",
    ),
    "O43": swarm("replicas: 1", JOB),
    "O44": swarm("replicas: 3"),
    "O45": swarm("replicas: 1", "{at: 5s, drain: w1}", "{at: 10s, scale: {web: 6}}"),
    "O46": swarm('replicas: 3, placement: {constraints: ["node.hostname==w1"]}'),
    "O47": swarm("replicas: 4, placement: {max_replicas_per_node: 1}"),
    "O48": swarm(f"replicas: 1, {QUICK}", "{at: 10s, container: {target: web.1, exit: 1}}"),
    "O50": swarm("replicas: 1"),
    "O51": swarm(
        "replicas: 2, update_config: {failure_action: rollback, monitor: 5s}",
        '{at: 9s, image: {"w:1": {exit: {after: 1s, code: 1}}}}',
        '{at: 10s, update: {service: web, image: "w:bad"}}',
        until="30s",
    ),
    "O52": swarm("mode: global", "{at: 10s, drain: w1}"),
    "O54": AWAY,
    "O55": AWAY,
    "O56": swarm("mode: global", "{at: 10s, docker: node rm --force w1}"),
    "O57": swarm(
        "replicas: 2",
        "{at: 5s, crash: {target: m3, lose: nothing}, for: 25s}",
        "{at: 6s, docker: node demote m3}",
        "{at: 25s, docker: node rm --force m3}",
        managers=3,
        until="70s",
    ),
    "O58": swarm("replicas: 1", "{at: 10s, demote: m3}", managers=3, until="25s"),
    "O59": swarm("replicas: 1", CRASH, managers=3, until="30s"),
    "O60": swarm("replicas: 3", "{at: 10s, scale: {web: 1}}"),
    "O61": swarm("replicas: 1", "{at: 10s, container: {target: web.1, exit: 0}}"),
    "O62": swarm("replicas: 3, update_config: {delay: 5s}", UPDATE),
    "O63": swarm("replicas: 1, restart_policy: {delay: 30s}", EXIT, CRASH, managers=3, until="45s"),
    "O64": swarm("replicas: 2", '{at: 10s, update: {service: web, image: "w:bad"}}', until="35s"),
    "O82": swarm("replicas: 3", "{at: 10s, drain: w1}"),
    "O84": swarm(
        "replicas: 4, update_config: {parallelism: 4, monitor: 30s, max_failure_ratio: 0.3}",
        UPDATE,
        "{at: 20s, container: {target: web.1, exit: 1}}",
    ),
    "O85": swarm("replicas: 2, update_config: {order: start-first}", UPDATE),
    "O86": swarm("replicas: 2", "{at: 10s, remove: web}"),
    "O87": swarm(
        "replicas: 1, restart_policy: {delay: 0s, max_attempts: 1, window: 5s}",
        EXIT,
        "{at: 20s, container: {target: web.1, exit: 1}}",
    ),
    "O88": swarm("replicas: 1, restart_policy: {condition: none}", EXIT),
    "O89": swarm('replicas: 3, placement: {constraints: ["node.hostname!=w1"]}'),
    "O90": published("replicas: 1", "{at: 10s, remove: web}"),
    "O91": swarm(
        "replicas: 1",
        '{at: 5s, docker: "service create --name a --publish 80 w:1"}',
        '{at: 6s, docker: "service create --name b --publish 80 w:1"}',
    ),
    "O92": TWO_SECRETS,
    "O93": swarm(
        "mode: global-job",
        "{at: 5s, container: {target: web.w1, exit: 1}}",
        images='"w:1": {exit: {after: 4s}}',
        expect=SETTLED,
    ),
    "O65": swarm(
        "mode: replicated-job, replicas: 3, restart_policy: {condition: none}",
        "{at: 4s, container: {target: web.1, exit: 1}}",
        images=BRIEF,
    ),
    "O66": swarm("mode: global-job", images=BRIEF),
    "O67": swarm("mode: replicated-job, replicas: 3", AGAIN, images='"w:1": {exit: {after: 30s}}'),
    "O68": swarm("mode: global-job", images=BRIEF),
    "O69": swarm("mode: replicated-job, replicas: 3", AGAIN, images=BRIEF),
    "O70": swarm(
        "mode: replicated-job, replicas: 2, restart_policy: {condition: none}",
        images=CRASHING,
        until="15s",
    ),
    "O74": published(
        "replicas: 1",
        "{at: 5s, docker: service create --name api --publish 81 w:1}",
        "{at: 8s, remove: web}",
        CRASH,
        managers=3,
    ),
    "O75": published("replicas: 1", CRASH, managers=3),
    "O76": published("replicas: 1", "{at: 10s, docker: service update %s web}").replace(
        '"80:80"', '"80", "8090:90"'
    )
    % "--publish-rm 90 --publish-add 8091:91",
    "O77": swarm(
        "replicas: 6, resources: {reservations: {memory: 3G}}", "{at: 10s, label: {w1: {a: b}}}"
    ),
    "O78": swarm("replicas: 1", DATA, STORES[0], DRAIN_DATA, cluster=PLUGIN),
    "O79": swarm("replicas: 1", DATA, STORES[0], cluster=PLUGIN.replace("{}", "{fails: publish}")),
    "O100": swarm(f"replicas: 1, {QUICK}", images=CRASHING, until="40s"),
    "O101": swarm(
        f"replicas: 4, {QUICK}, update_config: {{parallelism: 0}}",
        UPDATE,
        "{at: 40s, scale: {web: 9}}",
        images=CRASHING,
        until="45s",
    ),
    "O102": swarm("mode: global-job", "{at: 5s, drain: w1}", CRASH, managers=3, until="25s"),
    "O103": MANY_NODES,
    "O104": swarm("replicas: 2", "{at: 5s, scale: {web: 1}}", until="90s"),
    "O94": swarm("replicas: 1", DATA, *STORES, cluster=PLUGIN),
    "O95": swarm("replicas: 1", DATA, STORES[0], "{at: 20s, remove: store1}", cluster=PLUGIN),
    "O96": swarm("replicas: 3", "{at: 10s, docker: node rm --force w1}"),
    "O97": swarm("replicas: 3", "{at: 10s, docker: node rm --force w1}"),
    "O98": swarm("replicas: 4, resources: {reservations: {memory: 6G}}"),
    "O99": swarm(
        "replicas: 6",
        "{at: 5s, drain: w1, for: 10s}",
        "{at: 20s, scale: {web: 8}}",
        "{at: 30s, scale: {web: 6}}",
    ),
    "O80": swarm("replicas: 4", "{at: 10s, scale: {web: 5}}", "{at: 20s, scale: {web: 6}}"),
    "O81": swarm(
        "replicas: 6, placement: {preferences: [{spread: node.labels.az}]}",
        cluster="nodes: {w1: {labels: {az: a}}, w2: {labels: {az: b}}, m1: {labels: {az: b}}}",
    ),
    "O83": swarm("replicas: 2", '{at: 10s, update: {service: web, image: "w:bad"}}', until="30s"),
    "O71": swarm("replicas: 3", "{at: 10s, scale: {web: 1}}"),
    "O72": swarm("replicas: 1", EXIT, CRASH, managers=3, until="45s"),
    "O105": swarm("mode: global", "{at: 10s, crash: w1, for: 1s}"),
    "O73": swarm("replicas: 4"),
    "O160": swarm(
        "update_config: {order: start-first}",
        '{at: 10s, update: {service: web, image: "w:3"}}',
        images='"w:3": {start: fail}',
        until="15s",
    ),
    "O49": swarm("mode: global", "{at: 10s, drain: w1}", "{at: 20s, activate: w1}", expect=SETTLED),
}
"""For each planted bug the smallest swarm that shows it."""


OF_RAFT = {
    "election safety",
    "log matching",
    "leader completeness",
    "state machine safety",
    "durable before acknowledged",
    "leader append-only",
    "log indexes never decrease",
    "one vote per term",
    "committed entries are durable",
    "commits need a current-term entry",
    "quorums overlap",
    "snapshots match the log",
    "follower progress is correct",
}
"""Planted bugs of consensus are hunted in managers alone."""


def broken(run: Run) -> list[str]:
    """The names of what did not hold."""
    names = [invariant.name for invariant in run.invariants if not invariant.holds]
    return names + [
        expectation.name for expectation in run.expectations if expectation.verdict == "fail"
    ]


@pytest.mark.slow
@pytest.mark.parametrize("id", CONTROL_PLANE_MUTANTS)
def test_a_planted_bug_is_caught_by_the_invariant_it_breaks(id):
    run = run_checked if SHOWN[id] in (SHARED_CONFIG, SHOWN["O160"]) else simswarm.run
    assert broken(run(SHOWN[id])) == [], "the right code"
    with planted(id):
        found = broken(run(SHOWN[id]))
    assert found
    assert found[0] in CONTROL_PLANE_MUTANTS[id].caught_by


def test_every_invariant_of_the_control_plane_has_a_bug_that_breaks_it():
    watched = {invariant.name for invariant in simswarm.run(SHOWN["O28"]).invariants}
    watched -= OF_RAFT
    shown = {name for mutant in CONTROL_PLANE_MUTANTS.values() for name in mutant.caught_by}
    assert watched - shown == set()
