"""Generates an operator's commands on random services, and the scenario that contains both.

    draw_scenario(seed) ──> cluster, images, stack, events with exact times

Most drains, labels and roles are undone before the event `calm`, which mends all images. No
expectation is generated: the checks by outcome (`runner/outcome/`) judge what the swarm achieves.

Not here: the services (`services.py`), the settings (`settings.py`), faults (`target.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from operator import itemgetter

from simswarm.hunt.swarm.sequences import LONGEST, Events, draw_sequences
from simswarm.hunt.swarm.services import (
    CONFIGS,
    CONSTRAINTS,
    IMAGES,
    MENDED_IMAGES,
    NETWORKS,
    SECRETS,
    VOLUMES,
    Data,
    DrawnService,
    services,
    stack,
)
from simswarm.hunt.swarm.settings import HEARTBEATS, draw_cluster
from simswarm.runner.faults.dice import Dice
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Instant, format_duration

WINDOW = (2 * SECOND, 20 * SECOND)
"""The period in which commands and faults are drawn."""
CALM = 26 * SECOND
REST = 6 * SECOND
"""The time after `calm` in which invariants notice work that the leader has left undone."""
MAX_SECONDS = 5
"""Maximum time in seconds for which a node is down or drained."""
MESH = "mesh"
"""A network that no stack declares."""
STEP = 100 * MILLISECOND


class Draft:
    """The services, nodes and events drawn so far."""

    def __init__(self, dice: Dice) -> None:
        self.dice = dice
        self.managers = dice.choice((1, 3))
        self.workers = dice.number(2, 3) if self.managers > 1 else dice.number(2, 4)
        self.services = services(dice.fork("services"))
        self.has_volumes = dice.one_in(3)
        """True if there are cluster volumes."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """Names of all nodes."""
        managers = [f"m{number}" for number in range(1, self.managers + 1)]
        return (*managers, *(f"w{number}" for number in range(1, self.workers + 1)))


OperatorCommand = Callable[[Draft, DrawnService], Events]
"""Draws events, each with its delay in seconds; none if the command doesn't apply."""


# ── services ─────────────────────────────────────────────────────────────────────────────────


def _image(dice: Dice, service: DrawnService) -> str:
    return f"--image {dice.choice(('good:1', 'good:2', *IMAGES))}"


def _variable(dice: Dice, service: DrawnService) -> str:
    return f"--env-add STEP={dice.number(1, 99)}"


def _force(dice: Dice, service: DrawnService) -> str:
    return "--force"


def _label(dice: Dice, service: DrawnService) -> str:
    return f"--label-add step={dice.number(1, 99)}"


def _constraint(dice: Dice, service: DrawnService) -> str:
    present = service.placement.get("constraints", [])
    if present and dice.one_in(2):
        return f"--constraint-rm {dice.choice(present)}"
    added = dice.choice(CONSTRAINTS)
    service.placement["constraints"] = [*present, *([] if added in present else [added])]
    return f"--constraint-add {added}"


def _reservation(dice: Dice, service: DrawnService) -> str:
    return dice.choice(("--reserve-cpu 1", "--reserve-memory 1G", "--reserve-cpu 0"))


def _port(dice: Dice, service: DrawnService) -> str:
    number = 8100 + service.number
    mode = dice.choice(("host", "ingress"))
    return f"--publish-add published={number},target=81,mode={mode}"


def _mount(dice: Dice, service: DrawnService) -> str:
    return f"--mount-add type=volume,source={dice.choice(VOLUMES)},target=/more"


def _secret(dice: Dice, service: DrawnService) -> str:
    present = service.content.get("secrets", [])
    name = dice.choice(SECRETS)
    service.content["secrets"] = [text for text in SECRETS if (text in present) != (text == name)]
    return f"--secret-{'rm' if name in present else 'add'} {name}"


def _network(dice: Dice, service: DrawnService) -> str:
    service.is_in_mesh = not service.is_in_mesh
    return f"--network-{'add' if service.is_in_mesh else 'rm'} {MESH}"


def _restart(dice: Dice, service: DrawnService) -> str:
    return dice.choice(
        ("--restart-delay 1s", "--restart-max-attempts 2", "--restart-condition on-failure")
    )


def _update_settings(dice: Dice, service: DrawnService) -> str:
    return dice.choice(
        ("--update-parallelism 2", "--update-delay 1s", "--update-order start-first",
         "--update-monitor 3s", "--update-max-failure-ratio 0.5")
    )  # fmt: skip


def _max_replicas(dice: Dice, service: DrawnService) -> str:
    return f"--replicas-max-per-node {dice.number(0, 2)}"


CHANGES = (
    *(_image, _image, _variable, _force, _label, _constraint, _reservation, _port, _mount),
    *(_secret, _network, _restart, _update_settings, _max_replicas),
)
"""Flags of `docker service update`. Those that add or remove something record it."""


def _update(draft: Draft, service: DrawnService) -> Events:
    chosen = draft.dice.sample(CHANGES, draft.dice.weighted(((1, 3), (2, 2), (3, 1))))
    flags = dict.fromkeys(change(draft.dice, service) for change in chosen)
    return [(0, {"docker": f"service update {' '.join(flags)} {service.name}"})]


def _scale(draft: Draft, service: DrawnService) -> Events:
    if service.mode != "replicated":
        return []
    return [(0, {"scale": {service.name: draft.dice.number(0, 7)}})]


def _roll_back(draft: Draft, service: DrawnService) -> Events:
    return [(0, {"rollback": service.name})]


def _exit(draft: Draft, service: DrawnService) -> Events:
    place = (
        draft.dice.choice(draft.nodes)
        if service.mode.startswith("global")
        else draft.dice.number(1, 3)
    )
    target = f"{service.name}.{place}"
    fault = {"exit": draft.dice.number(0, 1)}
    if "healthcheck" in service.content and draft.dice.one_in(2):
        fault = {"unhealthy": True}
    return [(0, {"container": {"target": target, **fault}})]


def _remove(draft: Draft, service: DrawnService) -> Events:
    draft.services.remove(service)
    return [(0, {"docker": f"service rm {service.name}"})]


def _create(draft: Draft, service: DrawnService) -> Events:
    """Return a command that creates a job, which a stack file can't describe."""
    dice = draft.dice
    image = dice.choice(("brief:1", "flaky:1"))
    attempts = dice.choice(("", "--restart-max-attempts 2 ", "--restart-delay 1s "))
    total, at_once = dice.number(1, 7), dice.number(1, 3)
    counts = f"--replicas {total} --max-concurrent {at_once}"
    name = f"job{dice.number(1, 99)}"
    line = f"service create --name {name} --mode replicated-job {counts} {attempts}{image}"
    return [(0, {"docker": line})]


def _cluster_volume(draft: Draft, _: DrawnService) -> Events:
    """Return a service with a cluster volume, which may be shared, drained and left."""
    dice, name = draft.dice, f"disk{draft.dice.number(1, 99)}"
    scope = dice.choice(("single", "multi"))
    sharing = dice.choice(("none", "onewriter", "all"))
    access = f"--driver csi --type mount --scope {scope} --sharing {sharing}"
    mount = f"type=cluster,source={name},target=/disk{dice.choice(('', ',readonly'))}"
    service = f"store{dice.number(1, 99)}"
    create = f"service create --name {service} --replicas {dice.number(1, 3)} --mount {mount}"
    later = dice.choice(
        (f"service rm {service}", f"volume update --availability drain {name}", "volume ls")
    )
    events: Events = [
        (0, {"docker": f"volume create {access} {name}"}),
        (1, {"docker": f"{create} good:1"}),
        (dice.number(3, MAX_SECONDS), {"docker": later}),
    ]
    if dice.one_in(2):  # refused while the volume is in use
        events.append((dice.number(0, 2 * MAX_SECONDS), {"docker": f"volume rm {name}"}))
    return events


# ── nodes ────────────────────────────────────────────────────────────────────────────────────


def _drain(draft: Draft, service: DrawnService) -> Events:
    verb = draft.dice.choice(("drain", "drain", "pause_node"))
    event = {verb: draft.dice.choice(draft.nodes)}
    seconds = draft.dice.number(0, MAX_SECONDS)  # 0: for good
    return [(0, event | {"for": f"{seconds}s"} if seconds else event)]


def _relabel(draft: Draft, service: DrawnService) -> Events:
    node = draft.dice.choice(draft.nodes[draft.managers :: 2])
    lose = {"label": {"target": node, "remove": "disk"}}
    regain = {"command": f"node update --label-add disk=ssd {node}", "retry": "1s"}
    return [(0, lose), (draft.dice.number(1, MAX_SECONDS), {"docker": regain})]


def _new_role(draft: Draft, service: DrawnService) -> Events:
    node = draft.dice.choice(draft.nodes[draft.managers :])
    demote = (draft.dice.number(2, MAX_SECONDS), {"demote": node})
    return [(0, {"promote": node}), *draft.dice.choice(((demote,), (demote,), ()))]


def _join_node(draft: Draft, service: DrawnService) -> Events:
    leave = (draft.dice.number(2, MAX_SECONDS), {"leave": "newcomer"})
    remove = (MAX_SECONDS + 1, {"docker": "node rm --force newcomer"})
    return [(0, {"join": "newcomer"}), *draft.dice.choice(((leave, remove), (remove,), ()))]


def _step_down(draft: Draft, service: DrawnService) -> Events:
    """Demote a manager of the beginning, which may be the leader, and promote it again."""
    if draft.managers == 1:
        return []
    node = draft.dice.choice(draft.nodes[: draft.managers])
    return [(0, {"demote": node}), (draft.dice.number(3, MAX_SECONDS), {"promote": node})]


# ── the swarm ────────────────────────────────────────────────────────────────────────────────


def _rotate_root(draft: Draft, service: DrawnService) -> Events:
    return [(0, {"docker": "swarm ca --rotate"})]


def _change_setting(draft: Draft, service: DrawnService) -> Events:
    dice = draft.dice
    command = dice.choice(
        (
            f"update --task-history-limit {dice.number(0, 3)}",
            f"update --dispatcher-heartbeat {dice.choice(HEARTBEATS)}",
            f"update --snapshot-interval {dice.magnitude(16, 128)}",
            "join-token --rotate worker",
        )
    )
    return [(0, {"docker": f"swarm {command}"})]


def _look(draft: Draft, service: DrawnService) -> Events:
    """Read a service's logs and tasks, or the nodes and the tasks of one."""
    commands = draft.dice.choice(
        (
            (f"service logs {service.name}", f"service ps {service.name}"),
            (f"service logs {service.name}", "service ls"),
            ("node ls", f"node ps {draft.dice.choice(draft.nodes)}"),
        )
    )
    return [(0, {"docker": command}) for command in commands]


def _clean_up(draft: Draft, service: DrawnService) -> Events:
    """Remove a network, secret or config, which a service may still use."""
    dice = draft.dice
    kind, names = dice.choice(
        (("network", (MESH, *NETWORKS)), ("secret", SECRETS), ("config", CONFIGS))
    )
    return [(0, {"docker": f"{kind} rm {dice.choice(names)}"})]


COMMANDS: tuple[tuple[OperatorCommand, int], ...] = (
    *((_update, 8), (_scale, 5), (_exit, 3), (_drain, 4), (_relabel, 2), (_create, 2)),
    *((_roll_back, 1), (_remove, 3), (_new_role, 1), (_step_down, 1), (_join_node, 1)),
    *((_rotate_root, 1), (_change_setting, 1), (_look, 2), (_clean_up, 2)),
)
"""The operator's commands, with their relative frequency."""
WITH_VOLUMES = (*COMMANDS, (_cluster_volume, 12))
ONLY_ONCE = (_new_role, _step_down, _join_node, _rotate_root)


def _events(draft: Draft) -> Iterator[tuple[Instant, Data]]:
    """Draw the operator's commands, each with its time."""
    dice, used = draft.dice, list[OperatorCommand]()
    first, last = (moment // STEP for moment in WINDOW)
    for at in sorted(dice.number(first, last) for _ in range(dice.number(4, 14))):
        command = dice.weighted(WITH_VOLUMES if draft.has_volumes else COMMANDS)
        if not draft.services or (command in ONLY_ONCE and command in used):
            continue
        used.append(command)
        for delay, event in command(draft, dice.choice(draft.services)):
            yield at * STEP + delay * SECOND, event


def draw_scenario(seed: int) -> Data:
    """Generate a scenario with unusual services, as plain data."""
    draft = Draft(Dice(Entropy(seed, "/hunt/services")))
    dice = Dice(Entropy(seed, "/hunt/sequence"))
    extra, sequence = draw_sequences(dice, draft.nodes)
    start = CALM - LONGEST * SECOND - dice.number(10, 60) * STEP
    data: Data = {
        "simswarm": 1,
        "name": f"unusual-{seed}",
        "seed": seed,
        "x-outcome": "checked",
        "x-commands": "valid",
        "until": format_duration(CALM + REST),
        "cluster": draw_cluster(
            Dice(Entropy(seed, "/hunt/settings")),
            draft.managers,
            draft.nodes,
            has_volumes=draft.has_volumes,
        ),
        "images": IMAGES,
        "stack": stack([*draft.services, *extra]),
    }
    events = [*_events(draft), *((start + delay * SECOND, event) for delay, event in sequence)]
    events.sort(key=itemgetter(0))
    data["events"] = [
        {"at": "1s", "docker": f"network create --driver overlay {MESH}"},
        *({"at": format_duration(at), **event} for at, event in events),
        {"id": "calm", "at": format_duration(CALM), "image": MENDED_IMAGES},
    ]
    if dice.one_in(8):  # only now, because a locked manager doesn't come back from a crash
        data["events"].append({"at": format_duration(CALM), "docker": "swarm update --autolock"})
    data["events"] = [{**event, "may_fail": True} for event in data["events"]]
    return data
