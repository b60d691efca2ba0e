"""Describe a snapshot of a swarm as a scenario, with the files that it needs.

Nodes are called `m1…` and `w1…` in the scenario, and keep their host names for Docker.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from ipaddress import ip_address, ip_network

from simswarm.docker.api.object_json import omit_empty
from simswarm.docker.api.responses import read_service_spec, read_task
from simswarm.docker.compose.client import NEWEST_CLIENT
from simswarm.docker.compose.stacks import NAMESPACE_LABEL
from simswarm.docker.units import natural_sort_key, parse_rfc3339
from simswarm.live.from_swarm.history import Measurement, is_running, measure_service
from simswarm.live.from_swarm.snapshot import Snapshot
from simswarm.live.from_swarm.stack_file import PREDEFINED_NETWORKS, StackFile, convert_resources
from simswarm.scenario.copied_constraints import (
    format_subnet_label,
    rewrite_copied_constraint,
    split_constraint,
)
from simswarm.scenario.loading.write import format_flow_style, format_scalar, format_scenario_data
from simswarm.scenario.masking import SecretMasker
from simswarm.scenario.model.copy import MAX_PLACED_TASKS, CopiedNode, serialize_task_placements
from simswarm.scenario.model.machines import ARCHITECTURES, SYSTEMS, is_hostname
from simswarm.scenario.secret_key import SecretKey
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.base.values import label
from simswarm.swarm.base.words import plural
from simswarm.swarm.manager.controlapi.validation import is_job_spec
from simswarm.swarm.model.defaults import list_builtin_plugins
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import ServiceSpec, get_desired_task_count
from simswarm.swarm.model.versions import OLDEST, get_version_rules, version

SCENARIO_FILE = "scenario.yaml"
STACK_FILE = "stack.yml"
_SERVICES_HEAD = """\
  # tasks: the nodes of the tasks that run, by slot. The other keys are those of `images`.
  # Omitted times, such as the pull and stop times, are assumptions. A failure lasts until the
  # service gets another image or command; `create: fail` is permanent. If your deploy fixes the
  # failure, remove it here.
  services:
"""


class SwarmCopy:
    """Generates scenario files from a swarm snapshot, with notes on what couldn't be copied."""

    def __init__(self, snapshot: Snapshot, *, with_env: bool, with_configs: bool) -> None:
        self._snapshot = snapshot
        self.notes: list[str] = []
        self._nodes = _assign_node_names(snapshot.nodes)
        """The swarm's nodes, by their names in the scenario."""
        self._names = {node["ID"]: name for name, node in self._nodes.items()}
        self._hostnames = self._assign_unique_hostnames()
        self._states = {name: _build_copied_node(node) for name, node in self._nodes.items()}
        self._subnets: set[str] = set()
        """The subnets that occur in `node.ip` constraints."""
        self._engine = self._get_engine_version()
        self._stack = StackFile(
            snapshot, self._rewrite_constraint, with_env=with_env, with_configs=with_configs
        )
        self._tasks: dict[str, list[Task]] = {spec.name: [] for spec in self._stack.specs.values()}
        for item in snapshot.tasks:
            if spec := self._stack.specs.get(item.get("ServiceID", "")):
                self._tasks[spec.name].append(read_task(item, spec.name))

    def files(self) -> dict[str, bytes]:
        """Return the contents of the generated files, keyed by relative path."""
        if not self._stack.specs:
            return self.build_nodes_only_scenario()
        measured = dict(self._measure_services())
        running = {task.spec.container.image for task in self._list_running_tasks()}
        missing = {
            spec.task.container.image
            for spec in self._stack.specs.values()
            if measured[spec.name].is_image_missing
        } - running
        scenario = self._build_scenario({"begin": "converged", "stack": f"./{STACK_FILE}"}, {})
        scenario |= omit_empty(
            one_shot=[name for name in measured if measured[name].has_run_once],
            images={image: {"pull": "missing"} for image in sorted(missing)},
        )
        text = format_scenario_data(scenario) + self._format_node_states() + _SERVICES_HEAD
        for spec in self._stack.specs.values():
            keys = {} if spec.task.container.image in missing else measured[spec.name].keys
            keys = self._build_task_placement(spec, measured[spec.name]) | keys
            text += f"    # {measured[spec.name].comment}\n"
            text += f"    {format_scalar(spec.name)}: {format_flow_style(keys)}\n"
        # Deploy incomplete services last, so that pending tasks don't take running tasks' capacity.
        stack = self._stack.text(lambda spec: not self._has_all_tasks_running(spec))
        self.notes += self._stack.notes
        return {SCENARIO_FILE: text.encode(), STACK_FILE: stack.encode(), **self._stack.files}

    def build_nodes_only_scenario(self) -> dict[str, bytes]:
        """Return the files of a scenario that has the swarm's nodes but none of its services."""
        networks = {item["Name"] for item in self._stack.networks.values()}
        existing = omit_empty(
            secrets=sorted(item["Spec"]["Name"] for item in self._snapshot.secrets),
            configs=sorted(item["Spec"]["Name"] for item in self._snapshot.configs),
            networks=sorted(networks.difference(PREDEFINED_NETWORKS)),
        )
        text = format_scenario_data(self._build_scenario({}, existing)) + self._format_node_states()
        return {SCENARIO_FILE: text.encode()}

    def locate_single_task_services(self) -> dict[str, str]:
        """Map each service with exactly one running task to the hostname of that task's node.

        A service is listed under its full name, and also without its stack prefix if that is
        unambiguous.
        """
        hostnames = {node["ID"]: _get_hostname(node) for node in self._snapshot.nodes}
        found: dict[str, list[str | None]] = {}
        for spec in self._stack.specs.values():
            own = list(filter(is_running, self._tasks[spec.name]))
            host = hostnames.get(own[0].node_id) if len(own) == 1 else None
            stack = label(spec.labels, NAMESPACE_LABEL)
            for name in {spec.name, spec.name.removeprefix(f"{stack}_")}:
                found.setdefault(name, []).append(host)
        return {name: host for name, (host, *others) in found.items() if host and not others}

    # ── the cluster ──────────────────────────────────────────────────────────────────────────

    def _build_scenario(self, beginning: JsonObject, existing: JsonObject) -> JsonObject:
        swarm = self._snapshot.swarm
        spec = self._snapshot.swarm["Spec"]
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
            nodes={
                name: self._build_node_settings(name, node) for name, node in self._nodes.items()
            },
            log_drivers=self._list_log_drivers(),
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

    def _get_engine_version(self) -> str:
        """Return the leader's Docker Engine version, which determines the swarm's behavior."""
        nodes = sorted(self._nodes.values(), key=lambda node: not _is_leader(node))
        own, *others = (_get_engine_description(node).get("EngineVersion", "") for node in nodes)
        engine = ".".join(map(str, max(version(own) or OLDEST, OLDEST)))
        if different := sorted(
            {reported for reported in (own, *others) if reported.partition("+")[0] != engine}
        ):
            self.notes.append(
                f"the copy uses Engine {engine} on all nodes, "
                f"but some real nodes run {', '.join(different)}"
            )
        return engine

    def _list_log_drivers(self) -> list[str]:
        """Return the logging plugins that any node has."""
        plugins = (
            plugin
            for node in self._nodes.values()
            for plugin in _get_engine_description(node).get("Plugins", ())
        )
        found = {(plugin["Type"], plugin["Name"].removesuffix(":latest")) for plugin in plugins}
        found -= set(list_builtin_plugins(get_version_rules(self._engine)))
        names = {name for kind, name in found if kind == "Log"}
        used = {spec.task.log_driver for spec in self._stack.specs.values()}
        return sorted(
            names | {driver for driver in used if driver.removesuffix(":latest") in names}
        )

    def _build_node_settings(self, name: str, node: JsonObject) -> JsonObject:
        description = node.get("Description", {})
        resources = description.get("Resources", {})
        platform = description.get("Platform", {})
        labels = dict(node["Spec"].get("Labels") or {})
        for subnet in sorted(self._subnets):
            with suppress(ValueError):  # a node may have no address
                if ip_address(node["Status"].get("Addr")) in ip_network(subnet, strict=False):
                    labels[format_subnet_label(subnet)] = "inside"
        generic: JsonObject = {}
        for item in resources.get("GenericResources") or ():
            if named := item.get("NamedResourceSpec"):
                generic.setdefault(named["Kind"], []).append(named["Value"])
            elif counted := item.get("DiscreteResourceSpec"):
                generic[counted["Kind"]] = counted.get("Value", 0)
        system = platform.get("OS")
        machine = platform.get("Architecture")
        return omit_empty(
            hostname=self._hostnames[name] != name and self._hostnames[name],
            availability=node["Spec"]["Availability"] != "active" and node["Spec"]["Availability"],
            labels=labels,
            **convert_resources(resources),
            generic=generic,
            platform=system in SYSTEMS and machine in ARCHITECTURES and f"{system}/{machine}",
            engine_labels=_get_engine_description(node).get("Labels"),
        )

    def _assign_unique_hostnames(self) -> dict[str, str]:
        """Assign each copied node a unique hostname, and return the hostnames."""
        found = {}
        taken = set(self._nodes)
        # A machine that has joined again has an old node with the same name, which is down.
        for name, node in sorted(self._nodes.items(), key=lambda item: _is_down(item[1])):
            real = _get_hostname(node)
            found[name] = real if is_hostname(real) and real.lower() not in taken else name
            taken.add(real.lower())
            if found[name] != real and not _is_down(node):
                self.notes.append(f"the node {real} is called {name}: use that name in constraints")
        return found

    def _rewrite_constraint(self, text: str) -> str:
        key, operator, value = split_constraint(text)
        if key == "node.ip" and "/" in value:
            self._subnets.add(value)
        if key == "node.hostname":
            nodes = sorted(self._nodes, key=lambda name: self._states[name].down)
            meant = (
                name for name in nodes if _get_hostname(self._nodes[name]).lower() == value.lower()
            )
            if (name := next(meant, None)) and self._hostnames[name].lower() != value.lower():
                return f"node.hostname {operator} {name}"
        return rewrite_copied_constraint(text, self._states, self._hostnames)

    def _format_node_states(self) -> str:
        lines = (
            f"    {name}: {format_flow_style(state.model_dump(exclude_defaults=True))}\n"
            for name, state in self._states.items()
        )
        return f"copy:\n  nodes:\n{''.join(lines)}"

    # ── tasks ────────────────────────────────────────────────────────────────────────────────

    def _list_running_tasks(self) -> Iterator[Task]:
        return (task for tasks in self._tasks.values() for task in tasks if is_running(task))

    def _has_all_tasks_running(self, spec: ServiceSpec) -> bool:
        """Return True if all tasks that a service should have are running."""
        tasks = self._tasks[spec.name]
        wanted = get_desired_task_count(spec.mode)
        if wanted is None:
            wanted = max(1, sum(task.desired_state <= TaskState.RUNNING for task in tasks))
        return sum(map(is_running, tasks)) >= wanted

    def _measure_services(self) -> Iterator[tuple[str, Measurement]]:
        now = parse_rfc3339(self._snapshot.now)
        rules = get_version_rules(self._engine)
        specs = [read_service_spec(service["Spec"]) for service in self._snapshot.services]
        masker = SecretMasker((), specs, map(_get_hostname, self._snapshot.nodes), SecretKey())
        node_updates = {
            node["ID"]: parse_rfc3339(node["UpdatedAt"]) for node in self._snapshot.nodes
        }
        for service in sorted(self._snapshot.services, key=lambda item: item["Spec"]["Name"]):
            if service["ID"] not in self._stack.specs:
                continue
            spec = read_service_spec(service["Spec"])
            tasks = self._tasks[spec.name]
            found = measure_service(
                spec, tasks, now=now, node_updates=node_updates, rules=rules, masker=masker
            )
            old = sum(
                is_running(task) and task.spec.container != spec.task.container for task in tasks
            )
            if found.failure:
                self.notes.append(f"{spec.name} {found.failure}; the copy reproduces this")
            elif not (found.ends_soon or is_job_spec(spec) or self._has_all_tasks_running(spec)):
                self.notes.append(
                    f"{spec.name} is missing tasks; the copy starts them if it has capacity"
                )
            if old:
                self.notes.append(
                    f"{spec.name} has {plural(old, 'task')} from before its last update; "
                    "the next deploy replaces them in the real swarm, but not in the copy"
                )
            yield spec.name, found

    def _build_task_placement(self, spec: ServiceSpec, measured: Measurement) -> JsonObject:
        """Return a service's `tasks` setting, which lists the nodes that run its tasks.

        For a short job, the result is empty, so that a run waits for all of the job's tasks.
        """
        if measured.ends_soon:
            return {}
        running = [] if measured.failure else filter(is_running, self._tasks[spec.name])
        places = sorted(
            (task.slot, self._names[task.node_id])
            for task in running
            if task.node_id in self._names
        )
        if len(places) > MAX_PLACED_TASKS:
            self.notes.append(f"{spec.name}: only {MAX_PLACED_TASKS} tasks keep their nodes")
        if get_desired_task_count(spec.mode) is None:
            return {"tasks": [node for _, node in places[:MAX_PLACED_TASKS]]}
        return {"tasks": serialize_task_placements(dict(places[:MAX_PLACED_TASKS]))}


def _assign_node_names(nodes: list[JsonObject]) -> dict[str, JsonObject]:
    """Choose a scenario name for each node.

    Hostnames are used if they are suitable. Otherwise names are generated, starting with the
    leader.
    """
    ordered = sorted(
        nodes, key=lambda node: (not _is_leader(node), natural_sort_key(_get_hostname(node)))
    )
    named: dict[str, JsonObject] = {}
    for role in ("manager", "worker"):
        group = [node for node in ordered if node["Spec"]["Role"] == role]
        names = [f"{role[0]}{number}" for number in range(1, len(group) + 1)]
        own = {_get_hostname(node): node for node in sorted(group, key=_is_down, reverse=True)}
        others = (node for node in group if all(own.get(name) is not node for name in names))
        named |= {name: own.get(name) or next(others) for name in names}
    return named


def _build_copied_node(node: JsonObject) -> CopiedNode:
    keys = {"id": node["ID"], "down": _is_down(node)}
    return CopiedNode.model_validate(keys | omit_empty(address=node["Status"].get("Addr")))


def _get_hostname(node: JsonObject) -> str:
    return str(node.get("Description", {}).get("Hostname", node["ID"]))


def _get_engine_description(node: JsonObject) -> JsonObject:
    return dict(node.get("Description", {}).get("Engine", {}))


def _is_leader(node: JsonObject) -> bool:
    return bool(node.get("ManagerStatus", {}).get("Leader"))


def _is_down(node: JsonObject) -> bool:
    return bool(node["Status"]["State"] == "down")
