"""Describes a snapshot of a swarm as a scenario, with the files that it needs.

Nodes are called `m1…` and `w1…` in the scenario, and keep their host names for Docker.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_address, ip_network

from simswarm.docker.api.answers import read_service_spec, read_task
from simswarm.docker.api.object_json import Json, omit_empty
from simswarm.docker.compose.client import NEWEST_CLIENT
from simswarm.docker.compose.stacks import NAMESPACE_LABEL
from simswarm.docker.units import natural_sort_key, parse_rfc3339
from simswarm.live.from_swarm.history import Measurement, is_running, measure
from simswarm.live.from_swarm.snapshot import Snapshot
from simswarm.live.from_swarm.stack_file import PREDEFINED_NETWORKS, StackFile, amount
from simswarm.scenario.copied_constraints import constraint_parts, copied_constraint, subnet_label
from simswarm.scenario.loading.write import as_file, flow, scalar
from simswarm.scenario.model.copy import MOST_TASKS, CopiedNode, write_tasks
from simswarm.scenario.model.machines import ARCHITECTURES, SYSTEMS, is_hostname
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.base.values import label
from simswarm.swarm.base.words import plural
from simswarm.swarm.manager.controlapi.validation import is_job_spec
from simswarm.swarm.model.defaults import engine_plugins
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import ServiceSpec, task_count
from simswarm.swarm.model.versions import OLDEST, rules_of, version

SCENARIO_FILE, STACK_FILE = "scenario.yaml", "stack.yml"
_SERVICES_HEAD = """\
  # tasks: the nodes of the tasks that run, by slot. The other keys are those of `images`.
  # Times that aren't written, such as those to pull and to stop, are guesses. A failure lasts until
  # the service gets another image or command, and `create: fail` for good. If your deploy mends
  # it, remove it here.
  services:
"""


class SwarmCopy:
    """The files that describe a snapshot, and notes on the differences."""

    def __init__(self, snapshot: Snapshot, *, with_env: bool, with_configs: bool) -> None:
        self._snapshot = snapshot
        self.notes: list[str] = []
        self._nodes = _named_nodes(snapshot.nodes)
        """By name in the scenario."""
        self._names = {node["ID"]: name for name, node in self._nodes.items()}
        self._hostnames = self._usable_hostnames()
        self._states = {name: _state(node) for name, node in self._nodes.items()}
        self._subnets: set[str] = set()
        """Those of `node.ip` constraints."""
        self._engine = self._engine_version()
        self._stack = StackFile(
            snapshot, self._constraint, with_env=with_env, with_configs=with_configs
        )
        self._tasks: dict[str, list[Task]] = {spec.name: [] for spec in self._stack.specs.values()}
        for item in snapshot.tasks:
            if spec := self._stack.specs.get(item.get("ServiceID", "")):
                self._tasks[spec.name].append(read_task(item, spec.name))

    def files(self) -> dict[str, bytes]:
        """Return the contents by relative path."""
        if not self._stack.specs:
            return self.nodes_alone()
        measured = dict(self._measurements())
        running = {task.spec.container.image for task in self._running_tasks()}
        missing = {
            spec.task.container.image
            for spec in self._stack.specs.values()
            if measured[spec.name].is_image_missing
        } - running
        scenario = self._scenario({"begin": "converged", "stack": f"./{STACK_FILE}"}, {})
        scenario |= omit_empty(images={image: {"pull": "missing"} for image in sorted(missing)})
        text = as_file(scenario) + self._node_states() + _SERVICES_HEAD
        for spec in self._stack.specs.values():
            keys = {} if spec.task.container.image in missing else measured[spec.name].keys
            keys = self._placement(spec, measured[spec.name]) | keys
            text += f"    # {measured[spec.name].comment}\n    {scalar(spec.name)}: {flow(keys)}\n"
        # A task that waits for room must not get that of a task that runs.
        stack = self._stack.text(lambda spec: not self._is_complete(spec))
        self.notes += self._stack.notes
        return {SCENARIO_FILE: text.encode(), STACK_FILE: stack.encode(), **self._stack.files}

    def nodes_alone(self) -> dict[str, bytes]:
        """Return a scenario without services, for other stacks to be deployed to."""
        networks = {item["Name"] for item in self._stack.networks.values()}
        existing = omit_empty(
            secrets=sorted(item["Spec"]["Name"] for item in self._snapshot.secrets),
            configs=sorted(item["Spec"]["Name"] for item in self._snapshot.configs),
            networks=sorted(networks.difference(PREDEFINED_NETWORKS)),
        )
        text = as_file(self._scenario({}, existing)) + self._node_states()
        return {SCENARIO_FILE: text.encode()}

    def nodes_of_single_tasks(self) -> dict[str, str]:
        """Return the host name of each service that has one running task: by its full name, and by
        its name in its stack unless another stack has that too."""
        hostnames = {node["ID"]: _hostname(node) for node in self._snapshot.nodes}
        found: dict[str, list[str | None]] = {}
        for spec in self._stack.specs.values():
            own = list(filter(is_running, self._tasks[spec.name]))
            host = hostnames.get(own[0].node_id) if len(own) == 1 else None
            stack = label(spec.labels, NAMESPACE_LABEL)
            for name in {spec.name, spec.name.removeprefix(f"{stack}_")}:
                found.setdefault(name, []).append(host)
        return {name: host for name, (host, *others) in found.items() if host and not others}

    # ── the cluster ──────────────────────────────────────────────────────────────────────────

    def _scenario(self, beginning: Json, existing: Json) -> Json:
        swarm, spec = self._snapshot.swarm, self._snapshot.swarm["Spec"]
        managers = sum(name.startswith("m") for name in self._nodes)
        heartbeat = spec["Dispatcher"].get("HeartbeatPeriod")
        history = spec["Orchestration"].get("TaskHistoryRetentionLimit", 0)
        drivers = (item["Spec"].get("Driver", {}).get("Name") for item in self._snapshot.secrets)
        cluster = {"managers": managers, "workers": len(self._nodes) - managers} | omit_empty(
            engine=self._engine,
            client=NEWEST_CLIENT,  # older ones don't read jobs
            dispatcher_heartbeat=heartbeat and format_duration(heartbeat),
            address_pool=next(iter(swarm.get("DefaultAddrPool") or ()), None),
            subnet_size=swarm.get("SubnetSize") != 24 and swarm.get("SubnetSize"),
            nodes={name: self._node(name, node) for name, node in self._nodes.items()},
            log_drivers=self._log_drivers(),
            secret_drivers={driver: {} for driver in drivers if driver},
            existing=existing,
        )
        return {
            "simswarm": 1,
            "name": "my-swarm",
            "title": "A copy of a running swarm",
            **beginning,
            "cluster": cluster | {"task_history": history if history >= 0 else 1_000_000},
        }

    def _engine_version(self) -> str:
        """Return the version of the leader's engine, whose rules apply to the swarm."""
        nodes = sorted(self._nodes.values(), key=lambda node: not _is_leader(node))
        own, *others = (_engine(node).get("EngineVersion", "") for node in nodes)
        engine = ".".join(map(str, max(version(own) or OLDEST, OLDEST)))
        if different := sorted({one for one in (own, *others) if one.partition("+")[0] != engine}):
            self.notes.append(f"all nodes get Engine {engine}; some have {', '.join(different)}")
        return engine

    def _log_drivers(self) -> list[str]:
        """Return the logging plugins that any node has."""
        plugins = (one for node in self._nodes.values() for one in _engine(node).get("Plugins", ()))
        found = {(plugin["Type"], plugin["Name"].removesuffix(":latest")) for plugin in plugins}
        found -= set(engine_plugins(rules_of(self._engine)))
        names = {name for kind, name in found if kind == "Log"}
        used = {spec.task.log_driver for spec in self._stack.specs.values()}
        return sorted(names | {one for one in used if one.removesuffix(":latest") in names})

    def _node(self, name: str, node: Json) -> Json:
        description = node.get("Description", {})
        resources, platform = description.get("Resources", {}), description.get("Platform", {})
        labels = dict(node["Spec"].get("Labels") or {})
        for subnet in sorted(self._subnets):
            with suppress(ValueError):  # a node may have no address
                if ip_address(node["Status"].get("Addr")) in ip_network(subnet, strict=False):
                    labels[subnet_label(subnet)] = "inside"
        generic: Json = {}
        for item in resources.get("GenericResources") or ():
            if named := item.get("NamedResourceSpec"):
                generic.setdefault(named["Kind"], []).append(named["Value"])
            elif counted := item.get("DiscreteResourceSpec"):
                generic[counted["Kind"]] = counted.get("Value", 0)
        system, machine = platform.get("OS"), platform.get("Architecture")
        return omit_empty(
            hostname=self._hostnames[name] != name and self._hostnames[name],
            labels=labels,
            **amount(resources),
            generic=generic,
            platform=system in SYSTEMS and machine in ARCHITECTURES and f"{system}/{machine}",
            engine_labels=_engine(node).get("Labels"),
        )

    def _usable_hostnames(self) -> dict[str, str]:
        """Return the host name of each node in the copy, where no two may be equal."""
        found, taken = {}, set(self._nodes)
        # A machine that has joined again has an old node with the same name, which is down.
        for name, node in sorted(self._nodes.items(), key=lambda item: _is_down(item[1])):
            real = _hostname(node)
            found[name] = real if is_hostname(real) and real.lower() not in taken else name
            taken.add(real.lower())
            if found[name] != real and not _is_down(node):
                self.notes.append(f"the node {real} is called {name}: mind that in constraints")
        return found

    def _constraint(self, text: str) -> str:
        key, operator, value = constraint_parts(text)
        if key == "node.ip" and "/" in value:
            self._subnets.add(value)
        if key == "node.hostname":
            nodes = sorted(self._nodes, key=lambda name: self._states[name].down)
            meant = (
                name for name in nodes if _hostname(self._nodes[name]).lower() == value.lower()
            )
            if (name := next(meant, None)) and self._hostnames[name].lower() != value.lower():
                return f"node.hostname {operator} {name}"
        return copied_constraint(text, self._states, self._hostnames)

    def _node_states(self) -> str:
        lines = (
            f"    {name}: {flow(state.model_dump(exclude_defaults=True))}\n"
            for name, state in self._states.items()
        )
        return f"copy:\n  nodes:\n{''.join(lines)}"

    # ── tasks ────────────────────────────────────────────────────────────────────────────────

    def _running_tasks(self) -> Iterator[Task]:
        return (task for tasks in self._tasks.values() for task in tasks if is_running(task))

    def _is_complete(self, spec: ServiceSpec) -> bool:
        """True if all tasks that a service should have are running."""
        tasks = self._tasks[spec.name]
        wanted = task_count(spec.mode)
        if wanted is None:
            wanted = max(1, sum(task.desired_state <= TaskState.RUNNING for task in tasks))
        return sum(map(is_running, tasks)) >= wanted

    def _measurements(self) -> Iterator[tuple[str, Measurement]]:
        now, rules = parse_rfc3339(self._snapshot.now), rules_of(self._engine)
        for service in sorted(self._snapshot.services, key=lambda item: item["Spec"]["Name"]):
            if service["ID"] not in self._stack.specs:
                continue
            spec = read_service_spec(service["Spec"])
            tasks = self._tasks[spec.name]
            found = measure(spec, tasks, now, rules)
            old = sum(
                is_running(one) and one.spec.container != spec.task.container for one in tasks
            )
            if found.failure:
                self.notes.append(f"{spec.name} {found.failure}, and does so in the copy")
            elif not (found.ends_soon or is_job_spec(spec) or self._is_complete(spec)):
                self.notes.append(f"{spec.name} lacks tasks; the copy starts them if it has room")
            if old:
                self.notes.append(
                    f"{spec.name} has {plural(old, 'task')} from before its last update; "
                    "the next deploy replaces them in the real swarm, but not in the copy"
                )
            yield spec.name, found

    def _placement(self, spec: ServiceSpec, measured: Measurement) -> Json:
        """Return the key `tasks` of a service; without it, a run waits for all its tasks."""
        if measured.ends_soon:
            return {}
        running = [] if measured.failure else filter(is_running, self._tasks[spec.name])
        places = sorted(
            (task.slot, self._names[task.node_id])
            for task in running
            if task.node_id in self._names
        )
        if len(places) > MOST_TASKS:
            self.notes.append(f"{spec.name}: only {MOST_TASKS} tasks keep their nodes")
        if task_count(spec.mode) is None:
            return {"tasks": [node for _, node in places[:MOST_TASKS]]}
        return {"tasks": write_tasks(dict(places[:MOST_TASKS]))}


def _named_nodes(nodes: list[Json]) -> dict[str, Json]:
    """Name the nodes for the scenario: by their host names if those fit, else the leader first."""
    ordered = sorted(
        nodes, key=lambda node: (not _is_leader(node), natural_sort_key(_hostname(node)))
    )
    named: dict[str, Json] = {}
    for role in ("manager", "worker"):
        group = [node for node in ordered if node["Spec"]["Role"] == role]
        names = [f"{role[0]}{number}" for number in range(1, len(group) + 1)]
        own = {_hostname(node): node for node in sorted(group, key=_is_down, reverse=True)}
        others = (node for node in group if all(own.get(name) is not node for name in names))
        named |= {name: own.get(name) or next(others) for name in names}
    return named


def _state(node: Json) -> CopiedNode:
    keys = {"id": node["ID"], "availability": node["Spec"]["Availability"], "down": _is_down(node)}
    return CopiedNode.model_validate(keys | omit_empty(address=node["Status"].get("Addr")))


def _hostname(node: Json) -> str:
    return str(node.get("Description", {}).get("Hostname", node["ID"]))


def _engine(node: Json) -> Json:
    return dict(node.get("Description", {}).get("Engine", {}))


def _is_leader(node: Json) -> bool:
    return bool(node.get("ManagerStatus", {}).get("Leader"))


def _is_down(node: Json) -> bool:
    return bool(node["Status"]["State"] == "down")
