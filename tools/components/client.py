"""Runs docker command lines on a swarm of five nodes and shows what they print and change.

    Swarm(files).run("docker service create --name web nginx")
        -> {"stdout": "<id of web>", "objects": {"service web": {"Name": "web", …}}}

The lines run through the same client and control API as those of a scenario. Objects are shown as
JSON of the Engine API; an id becomes `<id of NAME>`, an unlock key `SWMKEY-1-<key>`.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping, Sequence
from functools import cache, partial
from typing import Any

from simswarm.docker.addresses import NodeAddresses
from simswarm.docker.api.object_json import (
    cluster_spec_to_json,
    node_to_json,
    omit_empty,
    secret_or_config_to_json,
)
from simswarm.docker.api.service_json import service_spec_to_json
from simswarm.docker.client import Command, Done, UsageError, parse
from simswarm.docker.client.command import LocalImages
from simswarm.docker.client.commands.secrets import STDIN
from simswarm.docker.client.local_networks import LocalNetworks
from simswarm.docker.compose.client import ClientChoice
from simswarm.docker.compose.model import Config as Stack
from simswarm.docker.errors import Refusal
from simswarm.docker.wording import reword_for_versions
from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.errors import NotFound, SimswarmError, Unsupported
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.base.time import Instant
from simswarm.swarm.manager.ca.bootstrap import (
    InitialSwarmState,
    create_cluster_ca,
    create_default_networks,
)
from simswarm.swarm.model.networks import Driver, IpamConfig, NetworkSpec
from simswarm.swarm.model.objects import (
    Cluster,
    Config,
    Network,
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Secret,
    Service,
    StoredObject,
    Task,
)
from simswarm.swarm.model.secrets_configs import SecretOrConfigSpec
from simswarm.swarm.model.specs import ClusterSpec, NodeRole, NodeSpec
from simswarm.swarm.store import Put, Tx
from simswarm.swarm.wire.control import (
    CallFailed,
    CreateService,
    GetInfo,
    Info,
    LocalRequest,
    Request,
    Result,
    ServiceResult,
)
from tools.components.bench import START
from tools.components.manager import Manager

MANAGERS = ("m1", "m2", "m3")
_WORKERS = ("w1", "w2")
_LABELS = {"w1": (("disk", "ssd"),)}
_NETWORKS = ("front", "back", "proxy")
_SECRETS = ("s1", "s2", "s3")
_CONFIGS = ("c1", "c2", "c3")
_KEY = re.compile(r"SWMKEY-1-\S+(?:\n+\S+)?")
"""An unlock key and the next word: recorded outcomes have `SWMKEY-1-<key>` in place of both."""


class Context:
    """The environment of the docker client: a directory of files, and environment variables."""

    def __init__(
        self, files: Mapping[str, str], variables: Mapping[str, str], client: str = "20.10"
    ) -> None:
        self._files, self._variables, self.client = files, variables, client
        self.versions = ClientChoice(client, "20.10")
        self.local_networks: LocalNetworks = {}
        self.registry = None
        self.addresses = NodeAddresses(lambda: (), hostnames={})

    @property
    def local_images(self) -> LocalImages:
        raise Refusal("this client talks to a manager without an engine")

    @property
    def now(self) -> Instant:
        return START.wall

    @property
    def has_swarm(self) -> bool:
        return True

    def list_local_volumes(self) -> tuple[()]:
        return ()

    def network_copies(self) -> tuple[()]:
        return ()

    def get_join_token(self, role: str) -> str:
        return ""

    def read_argument_file(self, *paths: str) -> bytes:
        files = {**self._files, STDIN: ""}
        for path in paths:
            if path not in files:
                raise NotFound(f"open {path}: no such file or directory")
        return "\n".join(files[path] for path in paths).encode()

    def get_env_variable(self, name: str) -> str | None:
        return self._variables.get(name)

    def load_stack(self, paths: Sequence[str]) -> Stack:
        raise UsageError(f"open {paths[0]}: no such file or directory", paths[0])


class Swarm:
    """A swarm with some networks, secrets and configs but no services. Commands are sent to m1."""

    def __init__(self, context: Context, *, as_sent: bool = False) -> None:
        """`as_sent`: show new services as the client sent them, not as the swarm stores them."""
        self._context, self._as_sent = context, as_sent
        self._sent: dict[str, JsonMapping] = {}
        self._manager = Manager(MANAGERS)
        bench = self._manager.bench
        bench.change(partial(_create_initial_objects, bench.entropy))
        self._names = {stored_object.id: _name(stored_object) for stored_object in self._stored()}
        """By id, also of objects that are gone."""

    def run(self, line: str) -> JsonMapping:
        """Run a command line; return its exit code, output and the objects that it has changed."""
        proposals = self._manager.bench.proposer.committed
        before, local = len(proposals), dict(self._context.local_networks)
        self._sent.clear()
        try:
            command = parse(line, self._context.versions).command
            done = self._run_command(command)
        except UsageError as error:
            done = Done("", error.message)
        except SimswarmError as error:
            done = Done("", error.message)
        changed = {
            change.object.id: change.object
            for _, changes in proposals[before:]
            for change in changes
            if isinstance(change, Put)
        }
        for name, network in self._context.local_networks.items():
            if name not in local:
                changed[network.id] = network
        self._names |= {
            stored_object.id: _name(stored_object) for stored_object in changed.values()
        }
        shown = {
            _title(stored_object): _shown(stored_object) for stored_object in changed.values()
        } | self._sent
        printed = "\n".join(
            filter(None, (done.warnings, reword_for_versions(done.error, self._context.versions)))
        )
        outcome = {
            "exit": 1 if done.error else 0,
            **omit_empty(stdout=done.output, stderr=printed, objects=shown),
        }
        return dict(self._without_ids(outcome))

    def _run_command(self, command: Command) -> Done:
        conversation = command.start(self._context)
        step = conversation.start()
        while not isinstance(step, Done):
            assert step is not None, "no command here waits for further results"
            step = conversation.on_result(self._answer(step))
        return step

    def _answer(self, request: Request | LocalRequest) -> Result:
        match request:
            case GetInfo():
                return Info(MANAGERS[0], MANAGERS[0], controls=True)
            case _ if isinstance(request, LocalRequest):
                name = type(request).__name__
                return CallFailed("unimplemented", f"{name} needs a whole node")
        result = self._manager.ask(request)
        if (
            self._as_sent
            and isinstance(request, CreateService)
            and isinstance(result, ServiceResult)
        ):
            self._sent[_title(result.service)] = service_spec_to_json(request.spec)
        return result

    def _stored(self) -> list[StoredObject]:
        store = self._manager.bench.store
        return [
            stored_object
            for kind in (Cluster, Node, Network, Secret, Config)
            for stored_object in store.find(kind)
        ]

    def _without_ids(self, value: Any) -> Any:
        match value:
            case str():
                for id, name in self._names.items():
                    if id in value:
                        value = value.replace(id, f"<id of {name}>")
                return _KEY.sub("SWMKEY-1-<key>", value)
            case dict():
                return {key: self._without_ids(element) for key, element in value.items()}
            case list():
                return [self._without_ids(element) for element in value]
        return value


@cache
def _new_swarm() -> InitialSwarmState:
    return create_cluster_ca("swarm", Entropy(1), START.wall)


def _create_initial_objects(entropy: Entropy, tx: Tx) -> None:
    """Create the first objects."""
    create_default_networks(entropy)(tx)
    tx.create(Cluster(new_id(entropy), ClusterSpec(), root_ca=_new_swarm().root_ca))
    for name in (*MANAGERS, *_WORKERS):
        role = NodeRole.MANAGER if name in MANAGERS else NodeRole.WORKER
        spec = NodeSpec(name, _LABELS.get(name, ()), role)
        description, status = NodeDescription(name), NodeStatus(NodeState.READY)
        tx.create(Node(new_id(entropy), spec, description=description, status=status, role=role))
    for name in _NETWORKS:
        tx.create(Network(new_id(entropy), NetworkSpec(name, Driver("overlay"), attachable=True)))
    for name in _SECRETS:
        tx.create(Secret(new_id(entropy), SecretOrConfigSpec(name, b"x")))
    for name in _CONFIGS:
        tx.create(Config(new_id(entropy), SecretOrConfigSpec(name, b"x")))


# ── objects as JSON ──────────────────────────────────────────────────────────────────────────


def _name(item: StoredObject) -> str:
    """Return the name of an object; a task has none."""
    return str(item.name if isinstance(item, Node | Task) else item.spec.name)


def _title(item: StoredObject) -> str:
    if isinstance(item, Cluster):
        return "swarm"
    return f"{type(item).__name__.lower()} {_name(item)}"


def _shown(item: StoredObject) -> JsonMapping:
    match item:
        case Service(spec=spec):
            return service_spec_to_json(spec)
        case Node():
            return node_to_json(item)["Spec"]  # type: ignore[no-any-return]
        case Cluster(spec=settings):
            return cluster_spec_to_json(settings)
        case Secret(spec=payload) | Config(spec=payload):
            data = base64.b64encode(payload.data).decode()
            return {**secret_or_config_to_json(item)["Spec"], **omit_empty(Data=data)}
        case Network(spec=network):
            return _network(network)
    raise Unsupported(f"a {type(item).__name__} is not shown yet")


def _network(spec: NetworkSpec) -> JsonMapping:
    """Convert a network to the request that creates it."""
    plan = spec.addresses or IpamConfig()
    source = plan.driver or Driver()
    return {
        "Name": spec.name,
        "Driver": spec.driver_name,
        "IPAM": {
            "Driver": source.name or "default",
            "Options": dict(source.options),
            "Config": [
                omit_empty(Subnet=subnet.subnet, IPRange=subnet.range, Gateway=subnet.gateway)
                for subnet in plan.subnets
            ],
        },
        "Internal": spec.internal,
        "Attachable": spec.attachable,
        "Ingress": spec.ingress,
        "EnableIPv6": spec.ipv6,
        "Options": dict(spec.driver.options) if spec.driver is not None else {},
        "Labels": {} if spec.config_from else dict(spec.labels),
        **omit_empty(ConfigFrom=omit_empty(Network=spec.config_from)),
    }


def service_commands(given: JsonMapping) -> JsonMapping:
    """Run command lines one after the other on one swarm; return the outcome of each."""
    swarm = Swarm(Context(given.get("files") or {}, {"GIVEN": "outside"}))
    return {"steps": [swarm.run(line) for line in given["lines"]]}
