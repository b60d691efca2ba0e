"""Convert a service of a stack file to the spec that `docker stack deploy` sends.

Source: docker/cli cli/compose/convert/service.go, volume.go; moby daemon/cluster/convert
(service.go, container.go). Not here: networks, secrets and configs themselves (`stacks.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum
from typing import TypeVar

from simswarm.docker.capabilities import initial_capabilities
from simswarm.docker.compose import model as compose
from simswarm.docker.compose.copies import completed
from simswarm.docker.compose.model import Config, NetworkConfig, ServiceConfig
from simswarm.docker.compose.stacks import (
    DEFAULT_NETWORK,
    IMAGE_LABEL,
    StackName,
    network_keys,
    scoped,
    secret_or_config_references,
    stack_labels,
)
from simswarm.docker.flags import BadValue, quoted
from simswarm.docker.values import nano_cpus
from simswarm.swarm.base.engine import (
    ContainerOptions,
    CredentialSpec,
    HealthCheck,
    Ulimit,
)
from simswarm.swarm.base.values import labels, replace
from simswarm.swarm.model import specs
from simswarm.swarm.model.networks import NetworkReference
from simswarm.swarm.model.secrets_configs import KINDS, Reference
from simswarm.swarm.model.specs import stored_spec
from simswarm.swarm.model.versions import NEWEST, version
from simswarm.swarm.model.volumes import CLUSTER, GROUP

_NODE_NETWORKS = ("default", "bridge", "host", "none")
_PROPAGATIONS = ("rprivate", "private", "rshared", "shared", "rslave", "slave")
_JOBS_SINCE = (23,)
"""The first client whose stacks can have jobs. It also has other words for some errors."""

WordT = TypeVar("WordT", bound=IntEnum)


def is_user_defined(network: str) -> bool:
    """True unless a network's name means one that every node has."""
    return network not in _NODE_NETWORKS and not network.startswith("container:")


class UnknownWord(compose.StackRefusal):
    """The engine, not the client, refuses a word. It does so when the service is created."""


def service_specs(config: Config) -> tuple[specs.ServiceSpec, ...]:
    """Convert the services of a stack without a name. Names stand for the ids that only a swarm
    can tell.

    Raises:
        StackRefusal: docker refuses a service.
    """
    converted = []
    for one in config.services:
        secrets, configs = (
            tuple(
                replace(wanted, id=wanted.name)
                for wanted in secret_or_config_references(config, one, kind, None)
            )
            for kind in KINDS
        )
        converted.append(stored_spec(service_spec(config, one, None, secrets, configs), NEWEST))
    return tuple(converted)


def service_spec(
    config: Config,
    service: ServiceConfig,
    stack: StackName,
    secrets: tuple[Reference, ...],
    configs: tuple[Reference, ...],
) -> specs.ServiceSpec:
    """Convert a service; its networks are named, not yet identified.

    Args:
        config: The stack.
        service: One of its services.
        stack: The stack's name.
        secrets: Its secrets, with their ids.
        configs: Its configs, with their ids.

    Raises:
        StackRefusal: docker refuses the service.
        UnknownWord: only the engine will.
    """
    spec = _Service(config, service, stack).convert(secrets, configs)
    return completed(spec, service) if config.is_copy(stack) else spec


class _Service:
    """Converts one service."""

    def __init__(self, config: Config, service: ServiceConfig, stack: StackName) -> None:
        self._config, self._service, self._stack = config, service, stack
        self._is_old = (version(config.client) or _JOBS_SINCE) < _JOBS_SINCE

    def convert(
        self, secrets: tuple[Reference, ...], configs: tuple[Reference, ...]
    ) -> specs.ServiceSpec:
        """Convert the parts in docker's order, which decides what is refused first."""
        service, stack, deploy = self._service, self._stack, self._service.deploy
        mode = self._mode()
        mounts = tuple(self._mount(number, one) for number, one in enumerate(service.volumes))
        limits = self._resources("limits", deploy.resources.limits)
        reservations = self._resources("reservations", deploy.resources.reservations)
        restart = self._restart()
        health = self._health()
        networks = tuple(sorted(self._networks(), key=lambda one: one.target))
        credentials = self._credential_spec(configs)
        self._check_words(restart)
        logging = service.logging or compose.Logging()
        container = specs.ContainerSpec(
            image=service.image,
            command=service.entrypoint,
            args=service.command,
            env=tuple(
                sorted(
                    name if value is None else f"{name}={value}"
                    for name, value in service.environment
                )
            ),
            hostname=service.hostname,
            labels=stack_labels(stack, service.labels),
            health=health,
            stop_grace=service.stop_grace_period,
            stop_signal=service.stop_signal,
            mounts=mounts,
            secrets=secrets,
            configs=tuple(one for one in configs if one.file is not None),
            options=self._options(credentials, logging),
        )
        task = specs.TaskSpec(
            container=container,
            reservations=reservations,
            limits=limits,
            restart=None if restart is None else _restart_policy(restart),
            placement=specs.Placement(
                deploy.placement.constraints,
                deploy.placement.preferences,
                deploy.placement.max_replicas_per_node,
            ),
            networks=networks,
            log_driver=logging.driver,
        )
        own = stack_labels(stack, deploy.labels)
        if stack is not None:
            own = labels({**dict(own), IMAGE_LABEL: service.image})
        return specs.ServiceSpec(
            name=scoped(stack, service.name),
            task=task,
            mode=mode,
            labels=own,
            update=_update_config(deploy.update_config),
            rollback=_update_config(deploy.rollback_config),
            endpoint=self._endpoint(),
        )

    def _refusal(self, message: str, *below: str | int) -> compose.StackRefusal:
        return compose.StackRefusal(message, ("services", self._service.name, *below))

    def _mode(self) -> specs.ServiceMode:
        mode, replicas = self._service.deploy.mode, self._service.deploy.replicas
        has_jobs = not self._is_old
        if mode == "global" or (mode == "global-job" and has_jobs):
            if replicas is not None:
                kinds = "replicated or replicated-job" if has_jobs else "replicated"
                message = f"replicas can only be used with {kinds} mode"
                raise self._refusal(message, "deploy", "replicas")
            return specs.Global() if mode == "global" else specs.GlobalJob()
        count = 1 if replicas is None else replicas
        if mode == "replicated-job" and has_jobs:
            return specs.ReplicatedJob(count, count)
        if mode not in ("replicated", ""):
            raise self._refusal(f"Unknown mode: {mode}", "deploy", "mode")
        return specs.Replicated(count)

    def _resources(self, part: str, given: compose.Resources | None) -> specs.Resources:
        if given is None:
            return specs.Resources()
        try:
            cpus = nano_cpus(given.cpus) if given.cpus else 0
        except BadValue as error:
            raise self._refusal(str(error), "deploy", "resources", part, "cpus") from None
        generic = tuple(
            specs.GenericResource(one.kind, count=one.value)
            for one in given.generic_resources
            if one is not None
        )
        return specs.Resources(cpus, given.memory, generic)

    def _restart(self) -> compose.RestartPolicy | None:
        """Return the policy of `deploy`, or else `restart`, which docker says it ignores."""
        service = self._service
        if service.deploy.restart_policy is not None:
            return service.deploy.restart_policy
        word, colon, attempts = service.restart.partition(":")
        is_old = self._is_old
        start = "" if is_old else "invalid restart policy format: "
        if colon and ":" in attempts and is_old:
            raise self._refusal("invalid restart policy format", "restart")
        if colon and not word and not is_old:
            raise self._refusal(f"{start}no policy provided before colon", "restart")
        if (attempts or (colon and is_old)) and not _is_integer(attempts):
            raise self._refusal(f"{start}maximum retry count must be an integer", "restart")
        match word:
            case "" | "no":
                return None
            case "always" | "unless-stopped":
                return compose.RestartPolicy("any")
            case "on-failure":
                return compose.RestartPolicy(word, max_attempts=int(attempts or 0) % 2**64)
        raise self._refusal(f"unknown restart policy: {service.restart}", "restart")

    def _health(self) -> HealthCheck | None:
        check = self._service.healthcheck
        if check is None:
            return None
        if check.disable:
            if check.test:
                message = "test and disable can't be set at the same time"
                raise self._refusal(message, "healthcheck")
            return HealthCheck(test=("NONE",))
        return HealthCheck(
            check.test,
            check.interval or 0,
            check.timeout or 0,
            check.retries or 0,
            check.start_period or 0,
            check.start_interval or 0,
        )

    def _networks(self) -> Iterator[NetworkReference]:
        declared, settings = dict(self._config.networks), dict(self._service.networks)
        for key in network_keys(self._service, self._stack):
            if key not in declared and key != DEFAULT_NETWORK:
                raise self._refusal(f"undefined network {quoted(key)}", "networks")
            target = declared.get(key, NetworkConfig()).name or scoped(self._stack, key)
            given = settings.get(key) or compose.ServiceNetworkConfig()
            aliases = given.aliases
            if is_user_defined(target) and not self._config.is_copy(self._stack):
                aliases = (*aliases, self._service.name)
            yield NetworkReference(target, aliases, given.driver_opts)

    def _credential_spec(self, configs: Sequence[Reference]) -> CredentialSpec | None:
        given = self._service.credential_spec
        kinds = {"Config": given.config, "File": given.file, "Registry": given.registry}
        found = [kind for kind, value in kinds.items() if value]
        if not found:
            return None
        if len(found) > 1:
            *first, last = map(quoted, found)
            comma = "," if len(found) > 2 else ""
            message = f"cannot specify both {', '.join(first)}{comma} and {last}"
            raise self._refusal(f"invalid credential spec: {message}", "credential_spec")
        if not given.config:
            return CredentialSpec(found[0].lower(), kinds[found[0]])
        ids = {one.name: one.id for one in configs}
        for name in (given.config, scoped(self._stack, given.config)):
            if name in ids:
                return CredentialSpec("config", ids[name], name)
        message = f"spec specifies config {given.config}, but no such config can be found"
        raise self._refusal(f"invalid credential spec: {message}", "credential_spec")

    def _options(
        self, credentials: CredentialSpec | None, logging: compose.Logging
    ) -> ContainerOptions:
        service = self._service
        limits = service.deploy.resources.limits
        hosts = [one.partition(":") for one in service.extra_hosts]
        added, dropped = initial_capabilities(service.cap_add, service.cap_drop)
        return ContainerOptions(
            user=service.user,
            directory=service.working_dir,
            init=service.init,
            tty=service.tty,
            open_stdin=service.stdin_open,
            read_only=service.read_only,
            isolation=service.isolation,
            credential_spec=credentials,
            pids=0 if limits is None else limits.pids,
            hosts=tuple(f"{address} {name}" for name, colon, address in hosts if colon),
            nameservers=service.dns or (),
            dns_search=service.dns_search or (),
            sysctls=service.sysctls,
            capabilities_add=added,
            capabilities_drop=dropped,
            ulimits=tuple(
                Ulimit(name, one.single or one.soft, one.single or one.hard)
                for name, one in service.ulimits
            ),
            log_options=logging.options,
        )

    def _endpoint(self) -> specs.EndpointSpec:
        ports = [
            specs.Port(port.target, port.published, port.protocol or "tcp", port.mode or "ingress")
            for port in self._service.ports
        ]
        is_dnsrr = self._service.deploy.endpoint_mode.lower() == "dnsrr"
        mode = specs.EndpointMode.DNSRR if is_dnsrr else specs.EndpointMode.VIP
        return specs.EndpointSpec(mode, tuple(sorted(ports, key=lambda port: port.published)))

    # ── mounts ───────────────────────────────────────────────────────────────────────────────

    def _mount(self, number: int, given: compose.ServiceVolumeConfig) -> specs.Mount:
        kind, source = given.type or "volume", given.source
        self._check_mount(number, given, kind)
        options = {"consistency": given.consistency}
        if given.bind is not None:
            options["bind.propagation"] = given.bind.propagation
        if given.tmpfs is not None and given.tmpfs.size:
            options["tmpfs.size"] = str(given.tmpfs.size)
        if kind in ("volume", CLUSTER) and source and not source.startswith(GROUP):
            volume = dict(self._config.volumes).get(source)
            if volume is None:
                message = f"undefined volume {quoted(source)}"
                raise self._refusal(message, "volumes", number)
            source = volume.name or scoped(self._stack, source)
            if given.volume is not None and given.volume.nocopy:
                options["volume.nocopy"] = "true"
            if given.volume is not None:
                options["volume.subpath"] = given.volume.subpath
            if kind == "volume" and not volume.external:
                options |= _volume_options(volume, self._stack)
        told = {
            key: one
            for key, one in options.items()
            if one or key.startswith(("labels.", "driver_opts."))
        }
        return specs.Mount(kind, source, given.target, given.read_only, options=labels(told))

    def _check_mount(self, number: int, given: compose.ServiceVolumeConfig, kind: str) -> None:
        """Refuse a mount whose source or options don't fit its type."""
        if kind not in _FOREIGN_OPTIONS or (kind in (CLUSTER, "image") and self._is_old):
            known = "tmpfs or npipe" if self._is_old else "tmpfs, npipe, or cluster"
            message = f"volume type must be volume, bind, {known}"
            raise self._refusal(message, "volumes", number, "type")
        if kind == "tmpfs" and given.source:
            message = "invalid tmpfs source, source must be empty"
            raise self._refusal(message, "volumes", number, "source")
        if kind not in ("volume", "tmpfs") and not given.source:
            message = f"invalid {kind} source, source cannot be empty"
            raise self._refusal(message, "volumes", number, "source")
        for option in _FOREIGN_OPTIONS[kind]:
            if getattr(given, option) is not None:
                # the plural is docker's
                word = "images" if (kind, option) == ("volume", "image") else option
                message = f"{word} options are incompatible with type {kind}"
                raise self._refusal(message, "volumes", number, option)

    # ── words that only the engine checks ────────────────────────────────────────────────────

    def _check_words(self, restart: compose.RestartPolicy | None) -> None:
        """Refuse the first word that the engine doesn't know."""
        deploy = self._service.deploy
        for number, one in enumerate(self._service.volumes):
            if one.type == "image":
                self._unknown("invalid MountType: {}", one.type, "volumes", number)
            word = "" if one.bind is None else one.bind.propagation
            if word and word.lower() not in _PROPAGATIONS:
                self._unknown("invalid MountPropagation: {}", word, "volumes", number)
        if restart is not None and restart.condition not in ("", *_words(specs.RestartCondition)):
            self._unknown(
                "invalid RestartCondition: {}", restart.condition, "deploy", "restart_policy"
            )
        for key, update in (
            ("update_config", deploy.update_config),
            ("rollback_config", deploy.rollback_config),
        ):
            if update is None:
                continue
            for what, word, known in (
                ("failure action", update.failure_action, specs.FailureAction),
                ("order", update.order, specs.UpdateOrder),
            ):
                if word not in ("", *_words(known)):
                    self._unknown(f"unrecognized update {what} {word}", "", "deploy", key)
        if deploy.endpoint_mode.lower() not in ("", "vip", "dnsrr"):
            word = deploy.endpoint_mode.lower()
            self._unknown("invalid resolution mode: {}", word, "deploy", "endpoint_mode")

    def _unknown(self, message: str, word: str, *below: str | int) -> None:
        raise UnknownWord(message.format(quoted(word)), ("services", self._service.name, *below))


_FOREIGN_OPTIONS: Mapping[str, tuple[str, ...]] = {
    "volume": ("image", "tmpfs", "bind", "cluster"),
    "image": ("volume", "bind", "tmpfs", "cluster"),
    "bind": ("volume", "image", "tmpfs", "cluster"),
    "tmpfs": ("bind", "volume", "image", "cluster"),
    "npipe": ("volume", "image", "tmpfs"),
    CLUSTER: ("tmpfs", "bind", "volume"),
}
"""By type of mount: options of other types, in the order in which docker looks for them."""


def _volume_options(volume: compose.VolumeConfig, stack: StackName) -> dict[str, str]:
    """Return the settings with which a missing volume is created.

    Its driver isn't `Mount.driver`, which needs a plugin on the node: that is taken to be there.
    """
    return {
        "driver": volume.driver,
        **{f"driver_opts.{key}": one for key, one in volume.driver_opts or ()},
        **{f"labels.{key}": one for key, one in stack_labels(stack, volume.labels)},
    }


def _restart_policy(policy: compose.RestartPolicy) -> specs.RestartPolicy:
    condition = _member(specs.RestartCondition, policy.condition, specs.RestartCondition.ANY)
    return specs.RestartPolicy(condition, policy.delay, policy.max_attempts or 0, policy.window)


def _update_config(config: compose.UpdateConfig | None) -> specs.UpdateConfig | None:
    if config is None:
        return None
    return specs.UpdateConfig(
        parallelism=1 if config.parallelism is None else config.parallelism,
        delay=config.delay,
        failure_action=_member(
            specs.FailureAction, config.failure_action, specs.FailureAction.PAUSE
        ),
        monitor=config.monitor or None,
        max_failure_ratio=config.max_failure_ratio,
        order=_member(specs.UpdateOrder, config.order, specs.UpdateOrder.STOP_FIRST),
    )


def _words(kind: type[IntEnum]) -> list[str]:
    """Return the members of an enumeration as the API writes them."""
    return [member.name.lower().replace("_", "-") for member in kind]


def _member(kind: type[WordT], word: str, default: WordT) -> WordT:
    """Return the member that the API calls `stop-first`, and the model `STOP_FIRST`."""
    return kind[word.upper().replace("-", "_")] if word else default


def _is_integer(text: str) -> bool:
    return text.removeprefix("-").removeprefix("+").isdecimal() and text.isascii()
