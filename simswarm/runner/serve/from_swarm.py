"""Describes a running swarm as a scenario and a stack file. It sends only GET requests.

Nodes are renamed `m1…` and `w1…`, the leader first, and constraints are rewritten to match.
Services keep their full names, because a scenario's own stack is deployed without a prefix.
"""

from __future__ import annotations

import base64
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from ipaddress import ip_address, ip_network
from typing import Any, NamedTuple

from docker.context.config import get_current_context_name

from simswarm.docker.api.object_json import Json, omit_empty
from simswarm.docker.units import natural_sort_key, plain_image
from simswarm.scenario.loading.write import as_file
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.defaults import ADDRESS_POOL
from simswarm.swarm.model.networks import VXLAN_IDS
from simswarm.swarm.model.versions import OLDEST, version
from simswarm.worlds.live.contexts import DEFAULT_CONTEXT, context_variables
from simswarm.worlds.live.docker import connect

SCENARIO_FILE, STACK_FILE = "scenario.yaml", "stack.yml"
_DURATIONS = ("Delay", "Monitor", "Window", "Interval", "Timeout", "StartPeriod", "StopGracePeriod")
_RENAMED = {
    "Command": "entrypoint",
    "Args": "command",
    "Dir": "working_dir",
    "CapabilityAdd": "cap_add",
    "CapabilityDrop": "cap_drop",
    "OpenStdin": "stdin_open",
    "TargetPort": "target",
    "PublishedPort": "published",
    "PublishMode": "mode",
    "MaxReplicas": "max_replicas_per_node",
}
"""Keys of stack files that aren't the API's key in snake case."""
_PLATFORM = ("OS", "Architecture")
_POLICY = "Parallelism Delay FailureAction Monitor MaxFailureRatio Order"
_CONTAINER = (
    "Command Args Hostname Dir User Init StopSignal StopGracePeriod TTY OpenStdin ReadOnly Sysctls "
    "CapabilityAdd CapabilityDrop"
)


class Snapshot(NamedTuple):
    """The answers of a manager's Engine API."""

    swarm: Json
    nodes: list[Json]
    services: list[Json]
    networks: list[Json]
    secrets: list[Json]
    configs: list[Json]
    tasks: Sequence[Json] = ()
    """Those that should run."""


def read_swarm(context: str | None) -> Snapshot:
    """Read the swarm of a Docker context; None: the one that `docker` would use.

    Raises:
        Unavailable: the engine doesn't answer, or isn't a manager.
    """
    with closing(connect(_environment(context))) as client:
        try:
            swarm, nodes, services = client.inspect_swarm(), client.nodes(), client.services()
            networks = {network["Id"]: network for network in client.networks()}
            for service in services:
                for reference in _attachments(service["Spec"]):
                    if reference["Target"] not in networks:  # host and bridge have ids in a swarm
                        networks |= _predefined(client)
            lists = list(networks.values()), client.secrets(), client.configs()
            tasks = client.tasks(filters={"desired-state": "running"})
        except OSError as error:
            reason = getattr(error, "explanation", None) or error
            raise Unavailable(f"the swarm can't be read: {reason}") from None
    return Snapshot(swarm, nodes, services, *lists, tasks)


def _environment(context: str | None) -> Mapping[str, str]:
    if context is None and not os.environ.get("DOCKER_HOST"):
        context = os.environ.get("DOCKER_CONTEXT") or get_current_context_name()
    return context_variables(context or DEFAULT_CONTEXT)


def _predefined(client: Any) -> Json:
    found = (client.inspect_network(name, scope="swarm") for name in ("host", "bridge"))
    return {network["Id"]: network for network in found}


def _attachments(spec: Json) -> list[Json]:
    return list(spec["TaskTemplate"].get("Networks") or spec.get("Networks") or ())


class SwarmCopy:
    """The files that describe a snapshot, and notes on the differences."""

    def __init__(self, snapshot: Snapshot, *, with_env: bool, with_configs: bool) -> None:
        self._snapshot, self._with_env, self._with_configs = snapshot, with_env, with_configs
        self.notes: list[str] = []
        self._nodes: dict[str, Json] = {}
        """By new name."""
        self._attributes: set[str] = set()
        """Attributes of nodes that services refer to, and that become labels."""
        self._subnets: dict[str, str] = {}
        """The subnets of `node.ip` constraints, by the label that their nodes get."""
        self._volumes: Json = {}
        self._networks = {
            item["Id"]: item
            for item in snapshot.networks
            if item["Scope"] == "swarm" and not item.get("Ingress")
        }
        ordered = sorted(snapshot.nodes, key=lambda node: natural_sort_key(_hostname(node)))
        ordered.sort(key=lambda node: not node.get("ManagerStatus", {}).get("Leader"))
        for role in ("manager", "worker"):
            nodes = (node for node in ordered if node["Spec"]["Role"] == role)
            self._nodes |= {f"{role[0]}{number}": node for number, node in enumerate(nodes, 1)}

    def files(self) -> dict[str, bytes]:
        """Return the contents by relative path."""
        stack = self._stack()
        files = {SCENARIO_FILE: as_file(self._scenario(stack)).encode()}
        files[STACK_FILE] = _quote_booleans(as_file(_escaped(stack))).encode()
        if self._with_configs:
            for config in self._snapshot.configs:
                files[_config_file(config["Spec"]["Name"])] = base64.b64decode(
                    config["Spec"]["Data"]
                )
        return files

    def nodes_alone(self) -> dict[str, bytes]:
        """Return a scenario without services, whose nodes suit the constraints of other stacks."""
        scenario = self._scenario({"services": {}})
        # A machine that has joined again has an old node with the same name, which is down.
        ordered = sorted(self._nodes.items(), key=lambda item: item[1]["Status"]["State"] != "down")
        owners = {_hostname(node).lower(): name for name, node in ordered}
        for name, node in self._nodes.items():
            description, hostname = node.get("Description", {}), _hostname(node)
            system, machine = (description.get("Platform", {}).get(key) for key in _PLATFORM)
            is_free = owners[hostname.lower()] == name and hostname.lower() not in self._nodes
            scenario["cluster"]["nodes"][name] |= omit_empty(
                hostname=is_free and hostname,
                platform=system and machine and f"{system}/{machine}",
                engine_labels=description.get("Engine", {}).get("Labels"),
            )
        return {SCENARIO_FILE: as_file(scenario).encode()}

    def nodes_of_single_tasks(self) -> dict[str, str]:
        """Return the host name of each service that has one running task: by its full name, and by
        its name in its stack unless another stack has that too."""
        hostnames = {node["ID"]: _hostname(node) for node in self._snapshot.nodes}
        found: dict[str, list[str | None]] = {}
        for service in self._snapshot.services:
            spec, tasks = service["Spec"], self._snapshot.tasks
            own = [task for task in tasks if task["ServiceID"] == service["ID"]]
            runs = len(own) == 1 and own[0]["Status"]["State"] == "running"
            stack = (spec.get("Labels") or {}).get("com.docker.stack.namespace", "")
            for name in {spec["Name"], spec["Name"].removeprefix(f"{stack}_")}:
                found.setdefault(name, []).append(hostnames.get(own[0]["NodeID"]) if runs else None)
        return {name: host for name, (host, *others) in found.items() if host and not others}

    # ── the scenario ─────────────────────────────────────────────────────────────────────────

    def _scenario(self, stack: Json) -> Json:
        swarm, spec = self._snapshot.swarm, self._snapshot.swarm["Spec"]
        managers = sum(name.startswith("m") for name in self._nodes)
        engine = self._nodes["m1"]["Description"]["Engine"].get("EngineVersion", "")
        engine = ".".join(engine.split(".")[:2])
        heartbeat = spec["Dispatcher"].get("HeartbeatPeriod")
        history = spec["Orchestration"].get("TaskHistoryRetentionLimit", 0)
        cluster = {"managers": managers, "workers": len(self._nodes) - managers} | omit_empty(
            engine=(version(engine) or OLDEST) > OLDEST and engine,
            client="28",  # older ones don't read jobs
            dispatcher_heartbeat=heartbeat and format_duration(heartbeat),
            address_pool=next(iter(swarm.get("DefaultAddrPool") or ()), None),
            subnet_size=swarm.get("SubnetSize") != 24 and swarm.get("SubnetSize"),
            nodes={name: self._node(node) for name, node in self._nodes.items()},
            existing=omit_empty(
                secrets=_names(self._snapshot.secrets),
                configs=not self._with_configs and _names(self._snapshot.configs),
                networks=sorted(
                    {item["Name"] for item in self._networks.values()}
                    - {"host", "bridge"}
                    - set(stack.get("networks", ()))
                ),
            ),
        )
        return {
            "simswarm": 1,
            "name": "my-swarm",
            "title": "A copy of a running swarm",
            **omit_empty(stack=bool(stack["services"]) and f"./{STACK_FILE}"),
            "cluster": cluster | {"task_history": history if history >= 0 else 1_000_000},
            **omit_empty(events=list(self._events())),
            "x-hostnames": {name: _hostname(node) for name, node in self._nodes.items()},
        }

    def _node(self, node: Json) -> Json:
        description = node.get("Description", {})
        resources, platform = description.get("Resources", {}), description.get("Platform", {})
        known = {"platform.os": platform.get("OS"), "platform.arch": platform.get("Architecture")}
        for key, value in (description.get("Engine", {}).get("Labels") or {}).items():
            known[f"engine.labels.{key}"] = value
        used = {key: value for key, value in known.items() if key in self._attributes and value}
        for key, subnet in self._subnets.items():
            with suppress(ValueError):  # a node may have no address
                if ip_address(node["Status"].get("Addr")) in ip_network(subnet, strict=False):
                    used[key] = "inside"
        generic: Json = {}
        for item in resources.get("GenericResources") or ():
            if named := item.get("NamedResourceSpec"):
                generic.setdefault(named["Kind"], []).append(named["Value"])
            elif counted := item.get("DiscreteResourceSpec"):
                generic[counted["Kind"]] = counted.get("Value", 0)
        labels = (node["Spec"].get("Labels") or {}) | used
        return omit_empty(labels=labels, **_amount(resources), generic=generic)

    def _events(self) -> Iterator[Json]:
        for name, node in self._nodes.items():
            if action := {"drain": "drain", "pause": "pause_node"}.get(
                node["Spec"]["Availability"]
            ):
                yield {"at": "0s", action: name}
            if node["Status"]["State"] == "down":
                yield {"at": "0s", "crash": name}

    # ── the stack ────────────────────────────────────────────────────────────────────────────

    def _stack(self) -> Json:
        services = {}
        for service in sorted(self._snapshot.services, key=lambda item: item["Spec"]["Name"]):
            spec = service["Spec"]
            if "ContainerSpec" in spec["TaskTemplate"]:
                services[spec["Name"]] = self._service(spec)
        used = {name for service in services.values() for name in service.get("networks", ())}
        self.notes += [
            f"{item['Name']}: this {item['Driver']} network becomes an overlay network"
            for item in self._networks.values()
            if item["Name"] in used - {"host", "bridge"} and item["Driver"] != "overlay"
        ]
        return {"version": "3.9", "services": services} | omit_empty(
            networks={
                item["Name"]: _network(item, self._snapshot.swarm)
                for item in self._networks.values()
                if item["Name"] in used
            },
            volumes=self._volumes,
            secrets={name: {"external": True} for name in _names(self._snapshot.secrets)},
            configs={
                name: {"file": _config_file(name)} if self._with_configs else {"external": True}
                for name in _names(self._snapshot.configs)
            },
        )

    def _service(self, spec: Json) -> Json:
        container = spec["TaskTemplate"]["ContainerSpec"]
        variables = (entry.partition("=") for entry in container.get("Env") or ())
        mounts = container.get("Mounts") or ()
        if any(mount["Type"] == "cluster" for mount in mounts):
            self.notes.append(f"{spec['Name']}: cluster volumes are left out")
        return {
            "image": plain_image(container["Image"]),
            **_pick(container, _CONTAINER),
        } | omit_empty(
            environment={name: value if self._with_env else "" for name, _, value in variables},
            labels=_own_labels(container),
            healthcheck=_pick(
                container.get("Healthcheck"), "Test Interval Timeout Retries StartPeriod"
            ),
            ports=[
                _pick(port, "TargetPort PublishedPort Protocol PublishMode")
                for port in spec.get("EndpointSpec", {}).get("Ports") or ()
            ],
            networks={
                self._networks[item["Target"]]["Name"]: _pick(item, "Aliases")
                for item in _attachments(spec)
                if item["Target"] in self._networks
            },
            volumes=[self._mount(mount) for mount in mounts if mount["Type"] != "cluster"],
            secrets=_files(container, "Secret"),
            configs=_files(container, "Config"),
            deploy=self._deploy(spec),
        )

    def _mount(self, mount: Json) -> Json:
        """Convert a mount and declare its volume. A name with a template isn't valid as a key."""
        entry = _pick(mount, "Type Source Target ReadOnly")
        if mount["Type"] == "volume" and (name := mount.get("Source")):
            key = entry["source"] = re.sub(r"[^A-Za-z0-9_.-]", "_", name)
            self._volumes[key] = omit_empty(name=key != name and name)
        return entry

    def _deploy(self, spec: Json) -> Json:
        task, ((mode, counts),) = spec["TaskTemplate"], spec["Mode"].items()
        placement, resources = task.get("Placement") or {}, task.get("Resources") or {}
        replicas = counts.get("Replicas", counts.get("TotalCompletions"))
        if counts.get("MaxConcurrent", replicas) != replicas:
            self.notes.append(f"{spec['Name']}: a stack file can't limit a job's concurrency")
        reserved = resources.get("Reservations") or {}
        generic = [
            {"discrete_resource_spec": _pick(item["DiscreteResourceSpec"], "Kind Value")}
            for item in reserved.get("GenericResources") or ()
            if "DiscreteResourceSpec" in item
        ]
        spread = (item["Spread"]["SpreadDescriptor"] for item in placement.get("Preferences") or ())
        return {
            "mode": _snake(mode).replace("_", "-"),
            **({} if replicas is None else {"replicas": replicas}),
        } | omit_empty(
            labels=_own_labels(spec),
            endpoint_mode=spec.get("EndpointSpec", {}).get("Mode") == "dnsrr" and "dnsrr",
            resources=omit_empty(
                limits=_amount(resources.get("Limits") or {})
                | _pick(resources.get("Limits"), "Pids"),
                reservations=_amount(reserved) | omit_empty(generic_resources=generic),
            ),
            placement=omit_empty(
                constraints=[self._constraint(text) for text in placement.get("Constraints") or ()],
                preferences=[{"spread": self._attribute(key)} for key in spread],
                **_pick(placement, "MaxReplicas"),
            ),
            restart_policy=_pick(task.get("RestartPolicy"), "Condition Delay MaxAttempts Window"),
            update_config=_pick(spec.get("UpdateConfig"), _POLICY),
            rollback_config=_pick(spec.get("RollbackConfig"), _POLICY),
        )

    def _constraint(self, text: str) -> str:
        key, operator, value = (part.strip() for part in re.split("(==|!=)", text, maxsplit=1))
        # A machine that has joined again has an old node with the same name, which is down.
        for name, node in sorted(
            self._nodes.items(), key=lambda item: item[1]["Status"]["State"] == "down"
        ):
            names = {"node.id": node["ID"], "node.hostname": _hostname(node).lower()}
            if (names | {"node.ip": node["Status"].get("Addr")}).get(key.lower()) == value.lower():
                return f"node.hostname {operator} {name}"
        if key.lower() == "node.hostname" and value.lower() in self._nodes:
            value = f"absent-{value}"  # no real node has this name, but a renamed one does
        if key.lower() == "node.ip" and "/" in value:
            label = "subnet." + re.sub("[:/]", "-", value)
            self._subnets[label] = value
            return f"node.labels.{label} {operator} inside"
        return f"{self._attribute(key)} {operator} {value}"

    def _attribute(self, key: str) -> str:
        """Replace an attribute that a scenario's nodes can't have by a node label."""
        key = re.sub(r"(?i)^(engine\.labels|node\.platform.*)", lambda found: found[0].lower(), key)
        if not key.startswith(("engine.labels.", "node.platform.")):
            return key
        self._attributes.add(key.removeprefix("node."))
        return f"node.labels.{key.removeprefix('node.')}"


def _snake(key: str) -> str:
    return re.sub("(?<=[a-z])(?=[A-Z])", "_", key).lower()


def _pick(item: Json | None, keys: str) -> Json:
    """Copy those of the API's fields that are there, as a stack file writes them."""
    return {
        _RENAMED.get(key, _snake(key)): format_duration(value) if key in _DURATIONS else value
        for key in keys.split()
        if (value := (item or {}).get(key)) is not None and value is not False
    }


def _hostname(node: Json) -> str:
    return str(node.get("Description", {}).get("Hostname", node["ID"]))


def _names(items: list[Json]) -> list[str]:
    return sorted(item["Spec"]["Name"] for item in items)


def _config_file(name: str) -> str:
    return "configs/" + re.sub(r"[^\w.-]|^\.", "_", name)


def _own_labels(item: Json) -> Json:
    labels = item.get("Labels") or {}
    return {key: labels[key] for key in labels if not key.startswith("com.docker.stack.")}


def _amount(resources: Json) -> Json:
    cpus, memory = resources.get("NanoCPUs"), resources.get("MemoryBytes")
    units = (("g", 2**30), ("m", 2**20), ("k", 2**10), ("b", 1))
    return omit_empty(
        cpus=cpus and f"{cpus / 1e9:.9f}".rstrip("0").rstrip("."),
        memory=memory
        and next(f"{memory // size}{unit}" for unit, size in units if not memory % size),
    )


def _files(container: Json, kind: str) -> list[Json]:
    return [
        {"source": item[f"{kind}Name"], "target": file["Name"], **_pick(file, "UID GID Mode")}
        for item in container.get(f"{kind}s") or ()
        if (file := item.get("File"))
    ]


def _network(network: Json, swarm: Json) -> Json:
    if network["Name"] in ("host", "bridge"):
        return {"external": True}
    if network["Driver"] != "overlay":
        return {"driver": "overlay"}
    options = network.get("Options") or {}
    subnets = [item["Subnet"] for item in network["IPAM"].get("Config") or ()]
    return _pick(network, "Driver Attachable Internal") | omit_empty(
        driver_opts={key: value for key, value in options.items() if key != VXLAN_IDS},
        labels=_own_labels(network),
        # Subnets from the pool are chosen again: as given ones, they could be taken by then.
        ipam=omit_empty(
            config=[{"subnet": text} for text in subnets if not _is_from_pool(text, swarm)]
        ),
    )


def _is_from_pool(text: str, swarm: Json) -> bool:
    subnet = ip_network(text, strict=False)
    pools = (
        ip_network(pool, strict=False) for pool in swarm.get("DefaultAddrPool") or [ADDRESS_POOL]
    )
    return subnet.prefixlen == (swarm.get("SubnetSize") or 24) and any(map(subnet.overlaps, pools))


def _quote_booleans(text: str) -> str:
    """Quote the keys and values that client 20.10 reads as booleans, as YAML 1.1 does."""
    quoted = r'"(?:\\.|[^"\\])*"'
    word = r"(^ *(?:- )?|[\[{]|[:,] )(y|n|yes|no|on|off)(?=[:,\]}]|$)"
    return re.sub(
        f"(?im){quoted}|{word}",
        lambda found: f'{found[1]}"{found[2]}"' if found[2] else found[0],
        text,
    )


def _escaped(value: Any) -> Any:
    """Keep `$` from being read as a variable."""
    match value:
        case Mapping():
            return {key: _escaped(item) for key, item in value.items()}
        case list():
            return [_escaped(item) for item in value]
    return value.replace("$", "$$") if isinstance(value, str) else value
