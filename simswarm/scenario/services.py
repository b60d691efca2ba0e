"""Lists every service that a scenario can run, with the names that it has on its networks.

Services of a stack that name no network count as being on `default`. The loader puts them there
as soon as one service reaches another one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from simswarm.docker.client.commands.service import CreateCommand, UpdateCommand
from simswarm.docker.client.commands.stack import DeployCommand
from simswarm.docker.client.spec_changes import changed_service
from simswarm.docker.compose.model import Config, NetworkConfig, ServiceConfig
from simswarm.docker.compose.stacks import DEFAULT_NETWORK, StackName, scoped
from simswarm.docker.errors import Refusal
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.stack import Stack
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.model.networks import NetworkReference, plain_name
from simswarm.swarm.model.specs import GlobalJob, Port, ReplicatedJob, ServiceSpec

_WITHOUT_NAMES = ("bridge", "host", "none")
"""Networks on which Swarm resolves no names."""


@dataclass(slots=True, eq=False)
class KnownService:
    """A service as the scenario's text describes it."""

    name: str
    """Its name in the swarm, with the prefix of its stack."""
    created: int
    """The number of the event that creates it, from 1; 0 if it is deployed at the start."""
    versions: list[ServiceSpec] = field(default_factory=list)
    """Its first spec, and those that events give it, in the order of the file."""
    names: dict[str, set[str]] = field(default_factory=dict)
    """By network of any version: its name and its aliases there, in lower case."""
    depends_on: dict[str, str] = field(default_factory=dict)
    """The names under `depends_on` and `links` of its first version, each with that key."""

    @property
    def spec(self) -> ServiceSpec:
        """Its first spec."""
        return self.versions[0]

    @property
    def ports(self) -> list[Port]:
        """The ports that any version publishes."""
        return [port for one in self.versions if one.endpoint for port in one.endpoint.ports]

    @property
    def is_job(self) -> bool:
        """True if its tasks run to completion."""
        return isinstance(self.spec.mode, ReplicatedJob | GlobalJob)

    def has_name(self, name: str, network: str) -> bool:
        """Return True if a name, which may be `tasks.NAME`, means this service on a network."""
        return plain_name(name) in self.names.get(network, ())

    def shares_network(self, other: KnownService) -> bool:
        """Return True if both are on one network at some time."""
        return not self.names.keys().isdisjoint(other.names)


class Services:
    """The services of a scenario: those of the start, then those that events create."""

    def __init__(self, scenario: Scenario) -> None:
        self.by_name: dict[str, KnownService] = {}
        self._by_alias: dict[str, list[KnownService]] = {}
        for stack in scenario.stack:
            self._add_stack(stack, None, 0)
        for number, event in enumerate(scenario.events, 1):
            self._add_event(event.action, number)

    def __iter__(self) -> Iterator[KnownService]:
        return iter(self.by_name.values())

    @property
    def aliases(self) -> list[str]:
        """All names and aliases, in lower case."""
        return list(self._by_alias)

    def named(self, name: str) -> list[KnownService]:
        """Return the services that have a name or alias on any network; it may be `tasks.NAME`."""
        return self._by_alias.get(plain_name(name), [])

    def meant(self, name: str) -> list[KnownService]:
        """Return the service of this name, or else those that have it as an alias."""
        return [self.by_name[name]] if name in self.by_name else self.named(name)

    def resolved(self, name: str, caller: KnownService) -> list[KnownService]:
        """Return the services that a name can resolve to in the containers of `caller`."""
        return [
            service
            for service in self.named(name)
            if any(service.has_name(name, network) for network in caller.names)
        ]

    def _add_event(self, action: object, number: int) -> None:
        match action:
            case actions.Deploy(name=prefix, stack=stack):
                self._add_stack(stack, prefix, number)
            case actions.Update(service=name) if name in self.by_name:
                self._add(_updated(self.by_name[name].versions[-1], action), number)
            case actions.Docker(parsed=(_, command)):
                match command:
                    case DeployCommand(stack=name) if action.stack is not None:
                        self._add_stack(action.stack, name, number)
                    case CreateCommand(spec=spec) if spec.name:
                        self._add(spec, number)
                    case UpdateCommand(service=name, change=change) if name in self.by_name:
                        with suppress(Refusal):  # docker refuses it, so it changes nothing
                            last = self.by_name[name].versions[-1]
                            self._add(changed_service(last, change), number)

    def _add_stack(self, stack: Stack, prefix: StackName, number: int) -> None:
        for config, spec in zip(stack.config.services, stack.services, strict=False):
            task = replace(spec.task, networks=tuple(_networks(stack.config, config, prefix)))
            service = self._add(replace(spec, name=scoped(prefix, spec.name), task=task), number)
            if len(service.versions) == 1:
                service.depends_on = dict(_dependencies(config))

    def _add(self, spec: ServiceSpec, number: int) -> KnownService:
        service = self.by_name.setdefault(spec.name, KnownService(spec.name, number))
        service.versions.append(spec)
        names = [spec.name.lower()]
        for network in spec.task.networks:
            if network.target not in _WITHOUT_NAMES:
                aliases = [alias.lower() for alias in network.aliases]
                service.names.setdefault(network.target, set()).update(names[:1], aliases)
                names += aliases
        for name in names:
            if service not in self._by_alias.setdefault(name, []):
                self._by_alias[name].append(service)
        return service


def _networks(
    config: Config, service: ServiceConfig, prefix: StackName
) -> Iterator[NetworkReference]:
    declared = dict(config.networks)
    for key, settings in service.networks or ((DEFAULT_NETWORK, None),):
        target = declared.get(key, NetworkConfig()).name or scoped(prefix, key)
        yield NetworkReference(target, (*(settings.aliases if settings else ()), service.name))


def _dependencies(service: ServiceConfig) -> Iterator[tuple[str, str]]:
    for key, value in service.unused:
        if key in ("depends_on", "links") and isinstance(value, list | tuple | Mapping):
            yield from ((str(name).partition(":")[0], key) for name in value)


def _updated(spec: ServiceSpec, update: actions.Update) -> ServiceSpec:
    """Apply the parts of an update that say which services it reaches, and which reach it."""
    old = spec.task.container
    kept = [one for one in old.env if one.partition("=")[0] not in update.env]
    container = replace(
        old,
        image=update.image or old.image,
        args=update.command or old.args,
        env=(*kept, *(f"{name}={value}" for name, value in update.env.items())),
    )
    task = replace(spec.task, container=container)
    return replace(spec, task=task, labels=labels({**dict(spec.labels), **update.labels}))


def deployed_later(scenario: Scenario) -> list[ServiceSpec]:
    """Return the services that the events of a scenario deploy."""
    deploys = [event.deploy for event in scenario.events if event.deploy is not None]
    return [service for deploy in deploys for service in deploy.stack.services]
