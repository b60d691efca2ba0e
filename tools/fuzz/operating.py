"""Generates a random scenario: services, and the commands that an operator runs on them.

    draw_scenario(seed) ──> cluster, images, stack, events with exact times

Most drains, label changes and role changes are undone before the event `calm`, which repairs all
failing images. No expectations are generated: the outcome checks (`tests/oracles/`) evaluate the
final state.

Services are generated in `services.py`, cluster settings in `settings.py`, and faults in
`target.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from operator import itemgetter

from simswarm.runner.faults.random_stream import RandomStream
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Instant, format_duration
from tools.fuzz.sequences import MAX_SEQUENCE_SECONDS, Events, draw_services_with_events
from tools.fuzz.services import (
    CONFIGS,
    CONSTRAINTS,
    IMAGES,
    NETWORKS,
    REPAIRED_IMAGES,
    SECRETS,
    VOLUMES,
    Data,
    DrawnService,
    build_stack,
    draw_services,
)
from tools.fuzz.settings import HEARTBEATS, draw_cluster

WINDOW = (2 * SECOND, 20 * SECOND)
"""The period in which commands and faults are drawn."""
QUIESCENCE_TIME = 26 * SECOND
"""The time of the event `calm`, at which all images are repaired."""
SETTLE_TIME = 6 * SECOND
"""The time after the event `calm` in which invariants can detect unfinished work."""
MAX_SECONDS = 5
"""Maximum time in seconds for which a node is down or drained."""
MESH = "mesh"
"""The name of an overlay network that is created outside the stack."""
STEP = 100 * MILLISECOND


class ScenarioDraft:
    """The state of a random scenario while it is being generated: its nodes and services."""

    def __init__(self, rng: RandomStream) -> None:
        self.rng = rng
        self.managers = rng.choice((1, 3))
        self.workers = rng.number(2, 3) if self.managers > 1 else rng.number(2, 4)
        self.services = draw_services(rng.fork("services"))
        self.has_volumes = rng.one_in(3)
        """True if there are cluster volumes."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """Names of all nodes."""
        managers = [f"m{number}" for number in range(1, self.managers + 1)]
        return (*managers, *(f"w{number}" for number in range(1, self.workers + 1)))


OperatorCommand = Callable[[ScenarioDraft, DrawnService], Events]
"""Draws events, each with its delay in seconds; none if the command doesn't apply."""


# ── services ─────────────────────────────────────────────────────────────────────────────────


def _draw_image_flag(rng: RandomStream, service: DrawnService) -> str:
    return f"--image {rng.choice(('good:1', 'good:2', *IMAGES))}"


def _draw_env_flag(rng: RandomStream, service: DrawnService) -> str:
    return f"--env-add STEP={rng.number(1, 99)}"


def _draw_force_flag(rng: RandomStream, service: DrawnService) -> str:
    return "--force"


def _draw_label_flag(rng: RandomStream, service: DrawnService) -> str:
    return f"--label-add step={rng.number(1, 99)}"


def _draw_constraint_flag(rng: RandomStream, service: DrawnService) -> str:
    present = service.placement.get("constraints", [])
    if present and rng.one_in(2):
        return f"--constraint-rm {rng.choice(present)}"
    added = rng.choice(CONSTRAINTS)
    service.placement["constraints"] = [*present, *([] if added in present else [added])]
    return f"--constraint-add {added}"


def _draw_reservation_flag(rng: RandomStream, service: DrawnService) -> str:
    return rng.choice(("--reserve-cpu 1", "--reserve-memory 1G", "--reserve-cpu 0"))


def _draw_port_flag(rng: RandomStream, service: DrawnService) -> str:
    number = 8100 + service.number
    mode = rng.choice(("host", "ingress"))
    return f"--publish-add published={number},target=81,mode={mode}"


def _draw_mount_flag(rng: RandomStream, service: DrawnService) -> str:
    return f"--mount-add type=volume,source={rng.choice(VOLUMES)},target=/more"


def _draw_secret_flag(rng: RandomStream, service: DrawnService) -> str:
    present = service.content.get("secrets", [])
    name = rng.choice(SECRETS)
    service.content["secrets"] = [text for text in SECRETS if (text in present) != (text == name)]
    return f"--secret-{'rm' if name in present else 'add'} {name}"


def _draw_network_flag(rng: RandomStream, service: DrawnService) -> str:
    service.is_in_mesh = not service.is_in_mesh
    return f"--network-{'add' if service.is_in_mesh else 'rm'} {MESH}"


def _draw_restart_flag(rng: RandomStream, service: DrawnService) -> str:
    return rng.choice(
        ("--restart-delay 1s", "--restart-max-attempts 2", "--restart-condition on-failure")
    )


def _draw_update_config_flag(rng: RandomStream, service: DrawnService) -> str:
    return rng.choice(
        ("--update-parallelism 2", "--update-delay 1s", "--update-order start-first",
         "--update-monitor 3s", "--update-max-failure-ratio 0.5")
    )  # fmt: skip


def _draw_max_replicas_flag(rng: RandomStream, service: DrawnService) -> str:
    return f"--replicas-max-per-node {rng.number(0, 2)}"


CHANGES = (
    *(
        _draw_image_flag,
        _draw_image_flag,
        _draw_env_flag,
        _draw_force_flag,
        _draw_label_flag,
        _draw_constraint_flag,
        _draw_reservation_flag,
        _draw_port_flag,
        _draw_mount_flag,
    ),
    *(
        _draw_secret_flag,
        _draw_network_flag,
        _draw_restart_flag,
        _draw_update_config_flag,
        _draw_max_replicas_flag,
    ),
)
"""Generators of `docker service update` flags. Some also record their change in the service."""


def _update_service(draft: ScenarioDraft, service: DrawnService) -> Events:
    chosen = draft.rng.sample(CHANGES, draft.rng.weighted(((1, 3), (2, 2), (3, 1))))
    flags = dict.fromkeys(change(draft.rng, service) for change in chosen)
    return [(0, {"docker": f"service update {' '.join(flags)} {service.name}"})]


def _scale_service(draft: ScenarioDraft, service: DrawnService) -> Events:
    if service.mode != "replicated":
        return []
    return [(0, {"scale": {service.name: draft.rng.number(0, 7)}})]


def _roll_back_service(draft: ScenarioDraft, service: DrawnService) -> Events:
    return [(0, {"rollback": service.name})]


def _draw_container_fault(draft: ScenarioDraft, service: DrawnService) -> Events:
    place = (
        draft.rng.choice(draft.nodes)
        if service.mode.startswith("global")
        else draft.rng.number(1, 3)
    )
    target = f"{service.name}.{place}"
    fault = {"exit": draft.rng.number(0, 1)}
    if "healthcheck" in service.content and draft.rng.one_in(2):
        fault = {"unhealthy": True}
    return [(0, {"container": {"target": target, **fault}})]


def _remove_service(draft: ScenarioDraft, service: DrawnService) -> Events:
    draft.services.remove(service)
    return [(0, {"docker": f"service rm {service.name}"})]


def _create_job(draft: ScenarioDraft, service: DrawnService) -> Events:
    """Generate a `docker service create` command for a replicated job with random settings."""
    rng = draft.rng
    image = rng.choice(("brief:1", "flaky:1"))
    attempts = rng.choice(("", "--restart-max-attempts 2 ", "--restart-delay 1s "))
    total, at_once = rng.number(1, 7), rng.number(1, 3)
    counts = f"--replicas {total} --max-concurrent {at_once}"
    name = f"job{rng.number(1, 99)}"
    line = f"service create --name {name} --mode replicated-job {counts} {attempts}{image}"
    return [(0, {"docker": line})]


def _create_cluster_volume(draft: ScenarioDraft, _: DrawnService) -> Events:
    """Create a cluster volume and a service that mounts it, and later drain or remove them."""
    rng, name = draft.rng, f"disk{draft.rng.number(1, 99)}"
    scope = rng.choice(("single", "multi"))
    sharing = rng.choice(("none", "onewriter", "all"))
    access = f"--driver csi --type mount --scope {scope} --sharing {sharing}"
    mount = f"type=cluster,source={name},target=/disk{rng.choice(('', ',readonly'))}"
    service = f"store{rng.number(1, 99)}"
    create = f"service create --name {service} --replicas {rng.number(1, 3)} --mount {mount}"
    later = rng.choice(
        (f"service rm {service}", f"volume update --availability drain {name}", "volume ls")
    )
    events: Events = [
        (0, {"docker": f"volume create {access} {name}"}),
        (1, {"docker": f"{create} good:1"}),
        (rng.number(3, MAX_SECONDS), {"docker": later}),
    ]
    if rng.one_in(2):  # refused while the volume is in use
        events.append((rng.number(0, 2 * MAX_SECONDS), {"docker": f"volume rm {name}"}))
    return events


# ── nodes ────────────────────────────────────────────────────────────────────────────────────


def _drain_node(draft: ScenarioDraft, service: DrawnService) -> Events:
    verb = draft.rng.choice(("drain", "drain", "pause_node"))
    event = {verb: draft.rng.choice(draft.nodes)}
    seconds = draft.rng.number(0, MAX_SECONDS)  # 0 means permanently
    return [(0, event | {"for": f"{seconds}s"} if seconds else event)]


def _relabel_node(draft: ScenarioDraft, service: DrawnService) -> Events:
    node = draft.rng.choice(draft.nodes[draft.managers :: 2])
    lose = {"label": {"target": node, "remove": "disk"}}
    regain = {"command": f"node update --label-add disk=ssd {node}", "retry": "1s"}
    return [(0, lose), (draft.rng.number(1, MAX_SECONDS), {"docker": regain})]


def _promote_worker(draft: ScenarioDraft, service: DrawnService) -> Events:
    node = draft.rng.choice(draft.nodes[draft.managers :])
    demote = (draft.rng.number(2, MAX_SECONDS), {"demote": node})
    return [(0, {"promote": node}), *draft.rng.choice(((demote,), (demote,), ()))]


def _join_node(draft: ScenarioDraft, service: DrawnService) -> Events:
    leave = (draft.rng.number(2, MAX_SECONDS), {"leave": "newcomer"})
    remove = (MAX_SECONDS + 1, {"docker": "node rm --force newcomer"})
    return [(0, {"join": "newcomer"}), *draft.rng.choice(((leave, remove), (remove,), ()))]


def _demote_and_promote_manager(draft: ScenarioDraft, service: DrawnService) -> Events:
    """Demote one of the initial managers, possibly the leader, and promote it again."""
    if draft.managers == 1:
        return []
    node = draft.rng.choice(draft.nodes[: draft.managers])
    return [(0, {"demote": node}), (draft.rng.number(3, MAX_SECONDS), {"promote": node})]


# ── the swarm ────────────────────────────────────────────────────────────────────────────────


def _rotate_root_ca(draft: ScenarioDraft, service: DrawnService) -> Events:
    return [(0, {"docker": "swarm ca --rotate"})]


def _change_swarm_setting(draft: ScenarioDraft, service: DrawnService) -> Events:
    rng = draft.rng
    command = rng.choice(
        (
            f"update --task-history-limit {rng.number(0, 3)}",
            f"update --dispatcher-heartbeat {rng.choice(HEARTBEATS)}",
            f"update --snapshot-interval {rng.log_uniform(16, 128)}",
            "join-token --rotate worker",
        )
    )
    return [(0, {"docker": f"swarm {command}"})]


def _run_read_only_commands(draft: ScenarioDraft, service: DrawnService) -> Events:
    """Run read-only commands that list logs, services, nodes or tasks."""
    commands = draft.rng.choice(
        (
            (f"service logs {service.name}", f"service ps {service.name}"),
            (f"service logs {service.name}", "service ls"),
            ("node ls", f"node ps {draft.rng.choice(draft.nodes)}"),
        )
    )
    return [(0, {"docker": command}) for command in commands]


def _remove_resource(draft: ScenarioDraft, service: DrawnService) -> Events:
    """Remove a network, secret or config, which a service may still use."""
    rng = draft.rng
    kind, names = rng.choice(
        (("network", (MESH, *NETWORKS)), ("secret", SECRETS), ("config", CONFIGS))
    )
    return [(0, {"docker": f"{kind} rm {rng.choice(names)}"})]


COMMANDS: tuple[tuple[OperatorCommand, int], ...] = (
    *(
        (_update_service, 8),
        (_scale_service, 5),
        (_draw_container_fault, 3),
        (_drain_node, 4),
        (_relabel_node, 2),
        (_create_job, 2),
    ),
    *(
        (_roll_back_service, 1),
        (_remove_service, 3),
        (_promote_worker, 1),
        (_demote_and_promote_manager, 1),
        (_join_node, 1),
    ),
    *(
        (_rotate_root_ca, 1),
        (_change_swarm_setting, 1),
        (_run_read_only_commands, 2),
        (_remove_resource, 2),
    ),
)
"""The operator's commands, with their relative frequency."""
WITH_VOLUMES = (*COMMANDS, (_create_cluster_volume, 12))
ONLY_ONCE = (_promote_worker, _demote_and_promote_manager, _join_node, _rotate_root_ca)


def _draw_events(draft: ScenarioDraft) -> Iterator[tuple[Instant, Data]]:
    """Generate random operator commands, and yield them as (time, event) pairs."""
    rng, used = draft.rng, list[OperatorCommand]()
    first, last = (moment // STEP for moment in WINDOW)
    for at in sorted(rng.number(first, last) for _ in range(rng.number(4, 14))):
        command = rng.weighted(WITH_VOLUMES if draft.has_volumes else COMMANDS)
        if not draft.services or (command in ONLY_ONCE and command in used):
            continue
        used.append(command)
        for delay, event in command(draft, rng.choice(draft.services)):
            yield at * STEP + delay * SECOND, event


def draw_scenario(seed: int) -> Data:
    """Generate a random scenario from a seed, as a dictionary in the scenario file format."""
    draft = ScenarioDraft(RandomStream(Entropy(seed, "/hunt/services")))
    rng = RandomStream(Entropy(seed, "/hunt/sequence"))
    extra, sequence = draw_services_with_events(rng, draft.nodes)
    start = QUIESCENCE_TIME - MAX_SEQUENCE_SECONDS * SECOND - rng.number(10, 60) * STEP
    data: Data = {
        "simswarm": 1,
        "name": f"unusual-{seed}",
        "seed": seed,
        "until": format_duration(QUIESCENCE_TIME + SETTLE_TIME),
        "cluster": draw_cluster(
            RandomStream(Entropy(seed, "/hunt/settings")),
            draft.managers,
            draft.nodes,
            has_volumes=draft.has_volumes,
        ),
        "images": IMAGES,
        "stack": build_stack([*draft.services, *extra]),
    }
    events = [*_draw_events(draft), *((start + delay * SECOND, event) for delay, event in sequence)]
    events.sort(key=itemgetter(0))
    data["events"] = [
        {"at": "1s", "docker": f"network create --driver overlay {MESH}"},
        *({"at": format_duration(at), **event} for at, event in events),
        {"id": "calm", "at": format_duration(QUIESCENCE_TIME), "image": REPAIRED_IMAGES},
    ]
    if rng.one_in(8):  # only at the end, because a locked manager can't restart after a crash
        data["events"].append(
            {"at": format_duration(QUIESCENCE_TIME), "docker": "swarm update --autolock"}
        )
    data["events"] = [{**event, "may_fail": True} for event in data["events"]]
    return data
