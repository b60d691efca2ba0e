"""Converts a service in a stack file to the spec that `docker stack deploy` sends.

Networks, secrets and configs are converted in `stacks.py`.

Source: docker/cli cli/compose/convert/service.go, volume.go; moby daemon/cluster/convert
(service.go, container.go).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from enum import IntEnum
from typing import TypeVar

from simswarm.docker.api.object_json import dashed_enum_name
from simswarm.docker.capabilities import initial_capabilities
from simswarm.docker.compose import model as compose
from simswarm.docker.compose.copies import apply_spec_patch
from simswarm.docker.compose.model import Config, NetworkConfig, ServiceConfig
from simswarm.docker.compose.stacks import (
    DEFAULT_NETWORK,
    IMAGE_LABEL,
    StackName,
    add_stack_label,
    add_stack_prefix,
    build_secret_or_config_references,
    get_network_keys,
)
from simswarm.docker.flags import BadValue, go_quote
from simswarm.docker.values import PROPAGATIONS, parse_nano_cpus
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
from simswarm.swarm.model.specs import normalize_service_spec
from simswarm.swarm.model.versions import NEWEST, version
from simswarm.swarm.model.volumes import CLUSTER, GROUP

_NODE_NETWORKS = ("default", "bridge", "host", "none")
_JOBS_SINCE = (23,)
"""The first Docker CLI version that supports job services in stack files.

That version also reworded some error messages.
"""

EnumT = TypeVar("EnumT", bound=IntEnum)


def is_user_defined(network: str) -> bool:
    """Return True unless the network is predefined on every node, or is `container:NAME`."""
    return network not in _NODE_NETWORKS and not network.startswith("container:")


class InvalidEnumValue(compose.StackRefusal):
    """An invalid enum value that the client accepts, but the engine refuses on service creation."""


def build_service_specs(config: Config) -> tuple[specs.ServiceSpec, ...]:
    """Convert the services of an unnamed stack to specs, without contacting a swarm.

    The names of secrets, configs and networks are used in place of their IDs.

    Raises:
        StackRefusal: Docker would refuse a service.
    """
    converted = []
    for service in config.services:
        secrets, configs = (
            tuple(
                replace(reference, id=reference.name)
                for reference in build_secret_or_config_references(config, service, kind, None)
            )
            for kind in KINDS
        )
        converted.append(
            normalize_service_spec(
                build_service_spec(config, service, None, secrets, configs), NEWEST
            )
        )
    return tuple(converted)


def build_service_spec(
    config: Config,
    service: ServiceConfig,
    stack: StackName,
    secrets: tuple[Reference, ...],
    configs: tuple[Reference, ...],
) -> specs.ServiceSpec:
    """Convert a stack file's service to a spec that refers to networks by name, not by ID.

    Args:
        config: The stack file.
        service: The service to convert.
        stack: The stack's name.
        secrets: The service's secret references, with IDs.
        configs: The service's config references, with IDs.

    Raises:
        StackRefusal: The Docker CLI would refuse the service.
        InvalidEnumValue: The CLI would accept the service, but the engine would refuse it.
    """
    spec = _ServiceConverter(config, service, stack).convert(secrets, configs)
    return apply_spec_patch(spec, service) if config.is_copy(stack) else spec


class _ServiceConverter:
    """Converts one service of a stack file to a `ServiceSpec`."""

    def __init__(self, config: Config, service: ServiceConfig, stack: StackName) -> None:
        self._config = config
        self._service = service
        self._stack = stack
        self._is_old = (version(config.client) or _JOBS_SINCE) < _JOBS_SINCE

    def convert(
        self, secrets: tuple[Reference, ...], configs: tuple[Reference, ...]
    ) -> specs.ServiceSpec:
        """Build the `ServiceSpec`.

        The sections are converted in the same order as in Docker, so that the same error is
        reported first.
        """
        service = self._service
        stack = self._stack
        deploy = self._service.deploy
        mode = self._convert_mode()
        mounts = tuple(
            self._convert_mount(number, config) for number, config in enumerate(service.volumes)
        )
        limits = self._convert_resources("limits", deploy.resources.limits)
        reservations = self._convert_resources("reservations", deploy.resources.reservations)
        restart = self._select_restart_policy()
        health = self._convert_health_check()
        networks = tuple(sorted(self._convert_networks(), key=lambda reference: reference.target))
        credentials = self._convert_credential_spec(configs)
        self._check_enum_values(restart)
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
            labels=add_stack_label(stack, service.labels),
            health=health,
            stop_grace=service.stop_grace_period,
            stop_signal=service.stop_signal,
            mounts=mounts,
            secrets=secrets,
            configs=tuple(config for config in configs if config.file is not None),
            options=self._build_container_options(credentials, logging),
        )
        task = specs.TaskSpec(
            container=container,
            reservations=reservations,
            limits=limits,
            restart=None if restart is None else _convert_restart_policy(restart),
            placement=specs.Placement(
                deploy.placement.constraints,
                deploy.placement.preferences,
                deploy.placement.max_replicas_per_node,
            ),
            networks=networks,
            log_driver=logging.driver,
        )
        service_labels = add_stack_label(stack, deploy.labels)
        if stack is not None:
            service_labels = labels({**dict(service_labels), IMAGE_LABEL: service.image})
        return specs.ServiceSpec(
            name=add_stack_prefix(stack, service.name),
            task=task,
            mode=mode,
            labels=service_labels,
            update=_convert_update_config(deploy.update_config),
            rollback=_convert_update_config(deploy.rollback_config),
            endpoint=self._build_endpoint_spec(),
        )

    def _build_refusal(self, message: str, *subpath: str | int) -> compose.StackRefusal:
        return compose.StackRefusal(message, ("services", self._service.name, *subpath))

    def _convert_mode(self) -> specs.ServiceMode:
        mode = self._service.deploy.mode
        replicas = self._service.deploy.replicas
        has_jobs = not self._is_old
        if mode == "global" or (mode == "global-job" and has_jobs):
            if replicas is not None:
                kinds = "replicated or replicated-job" if has_jobs else "replicated"
                message = f"replicas can only be used with {kinds} mode"
                raise self._build_refusal(message, "deploy", "replicas")
            return specs.Global() if mode == "global" else specs.GlobalJob()
        count = 1 if replicas is None else replicas
        if mode == "replicated-job" and has_jobs:
            return specs.ReplicatedJob(count, count)
        if mode not in ("replicated", ""):
            raise self._build_refusal(f"Unknown mode: {mode}", "deploy", "mode")
        return specs.Replicated(count)

    def _convert_resources(self, part: str, resources: compose.Resources | None) -> specs.Resources:
        if resources is None:
            return specs.Resources()
        try:
            cpus = parse_nano_cpus(resources.cpus) if resources.cpus else 0
        except BadValue as error:
            raise self._build_refusal(str(error), "deploy", "resources", part, "cpus") from None
        generic = tuple(
            specs.GenericResource(resource.kind, count=resource.value)
            for resource in resources.generic_resources
            if resource is not None
        )
        return specs.Resources(cpus, resources.memory, generic)

    def _select_restart_policy(self) -> compose.RestartPolicy | None:
        """Return the service's `deploy.restart_policy`, or a policy derived from its `restart` key.

        Docker warns that it ignores `restart`, but does use it as a fallback.
        """
        service = self._service
        if service.deploy.restart_policy is not None:
            return service.deploy.restart_policy
        word, colon, attempts = service.restart.partition(":")
        is_old = self._is_old
        start = "" if is_old else "invalid restart policy format: "
        if colon and ":" in attempts and is_old:
            raise self._build_refusal("invalid restart policy format", "restart")
        if colon and not word and not is_old:
            raise self._build_refusal(f"{start}no policy provided before colon", "restart")
        if (attempts or (colon and is_old)) and not _is_integer(attempts):
            raise self._build_refusal(f"{start}maximum retry count must be an integer", "restart")
        match word:
            case "" | "no":
                return None
            case "always" | "unless-stopped":
                return compose.RestartPolicy("any")
            case "on-failure":
                return compose.RestartPolicy(word, max_attempts=int(attempts or 0) % 2**64)
        raise self._build_refusal(f"unknown restart policy: {service.restart}", "restart")

    def _convert_health_check(self) -> HealthCheck | None:
        check = self._service.healthcheck
        if check is None:
            return None
        if check.disable:
            if check.test:
                message = "test and disable can't be set at the same time"
                raise self._build_refusal(message, "healthcheck")
            return HealthCheck(test=("NONE",))
        return HealthCheck(
            check.test,
            check.interval or 0,
            check.timeout or 0,
            check.retries or 0,
            check.start_period or 0,
            check.start_interval or 0,
        )

    def _convert_networks(self) -> Iterator[NetworkReference]:
        declared = dict(self._config.networks)
        settings = dict(self._service.networks)
        for key in get_network_keys(self._service, self._config, self._stack):
            if key not in declared and key != DEFAULT_NETWORK:
                path = ("services", self._service.name, "networks")
                raise compose.refuse_undefined_name("network", key, declared, path)
            target = declared.get(key, NetworkConfig()).name or add_stack_prefix(self._stack, key)
            attachment = settings.get(key) or compose.ServiceNetworkConfig()
            aliases = attachment.aliases
            if is_user_defined(target) and not self._config.is_copy(self._stack):
                aliases = (*aliases, self._service.name)
            yield NetworkReference(target, aliases, attachment.driver_opts)

    def _convert_credential_spec(self, configs: Sequence[Reference]) -> CredentialSpec | None:
        credentials = self._service.credential_spec
        kinds = {
            "Config": credentials.config,
            "File": credentials.file,
            "Registry": credentials.registry,
        }
        sources = [kind for kind, value in kinds.items() if value]
        if not sources:
            return None
        if len(sources) > 1:
            *first, last = map(go_quote, sources)
            comma = "," if len(sources) > 2 else ""
            message = f"cannot specify both {', '.join(first)}{comma} and {last}"
            raise self._build_refusal(f"invalid credential spec: {message}", "credential_spec")
        if not credentials.config:
            return CredentialSpec(sources[0].lower(), kinds[sources[0]])
        ids = {config.name: config.id for config in configs}
        for name in (credentials.config, add_stack_prefix(self._stack, credentials.config)):
            if name in ids:
                return CredentialSpec("config", ids[name], name)
        message = f"spec specifies config {credentials.config}, but no such config can be found"
        raise self._build_refusal(f"invalid credential spec: {message}", "credential_spec")

    def _build_container_options(
        self, credentials: CredentialSpec | None, logging: compose.Logging
    ) -> ContainerOptions:
        service = self._service
        limits = service.deploy.resources.limits
        hosts = [host.partition(":") for host in service.extra_hosts]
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
                Ulimit(name, ulimit.single or ulimit.soft, ulimit.single or ulimit.hard)
                for name, ulimit in service.ulimits
            ),
            log_options=logging.options,
        )

    def _build_endpoint_spec(self) -> specs.EndpointSpec:
        ports = [
            specs.Port(port.target, port.published, port.protocol or "tcp", port.mode or "ingress")
            for port in self._service.ports
        ]
        is_dnsrr = self._service.deploy.endpoint_mode.lower() == "dnsrr"
        mode = specs.EndpointMode.DNSRR if is_dnsrr else specs.EndpointMode.VIP
        return specs.EndpointSpec(mode, tuple(sorted(ports, key=lambda port: port.published)))

    # ── mounts ───────────────────────────────────────────────────────────────────────────────

    def _convert_mount(self, number: int, mount: compose.ServiceVolumeConfig) -> specs.Mount:
        kind = mount.type or "volume"
        source = mount.source
        self._check_mount(number, mount, kind)
        options = {"consistency": mount.consistency}
        if mount.bind is not None:
            options["bind.propagation"] = mount.bind.propagation
        if mount.tmpfs is not None and mount.tmpfs.size:
            options["tmpfs.size"] = str(mount.tmpfs.size)
        if kind in ("volume", CLUSTER) and source and not source.startswith(GROUP):
            declared = dict(self._config.volumes)
            if (volume := declared.get(source)) is None:
                path = ("services", self._service.name, "volumes", number)
                raise compose.refuse_undefined_name("volume", source, declared, path)
            source = volume.name or add_stack_prefix(self._stack, source)
            if mount.volume is not None and mount.volume.nocopy:
                options["volume.nocopy"] = "true"
            if mount.volume is not None:
                options["volume.subpath"] = mount.volume.subpath
            if kind == "volume" and not volume.external:
                options |= _build_volume_options(volume, self._stack)
        kept_options = {
            key: value
            for key, value in options.items()
            if value or key.startswith(("labels.", "driver_opts."))
        }
        return specs.Mount(
            kind, source, mount.target, mount.read_only, options=labels(kept_options)
        )

    def _check_mount(self, number: int, mount: compose.ServiceVolumeConfig, kind: str) -> None:
        """Refuse a mount whose source or options don't fit its type."""
        if kind not in _INCOMPATIBLE_OPTIONS or (kind in (CLUSTER, "image") and self._is_old):
            known = "tmpfs or npipe" if self._is_old else "tmpfs, npipe, or cluster"
            message = f"volume type must be volume, bind, {known}"
            raise self._build_refusal(message, "volumes", number, "type")
        if kind == "tmpfs" and mount.source:
            message = "invalid tmpfs source, source must be empty"
            raise self._build_refusal(message, "volumes", number, "source")
        if kind not in ("volume", "tmpfs") and not mount.source:
            message = f"invalid {kind} source, source cannot be empty"
            raise self._build_refusal(message, "volumes", number, "source")
        for option in _INCOMPATIBLE_OPTIONS[kind]:
            if getattr(mount, option) is not None:
                message = f"{option} options are incompatible with type {kind}"
                raise self._build_refusal(message, "volumes", number, option)

    # ── enum values that only the engine checks ──────────────────────────────────────────────

    def _check_enum_values(self, restart: compose.RestartPolicy | None) -> None:
        """Raise `InvalidEnumValue` for the first enum value that the engine would refuse."""
        deploy = self._service.deploy
        for number, mount in enumerate(self._service.volumes):
            if mount.type == "image":
                self._refuse(f"invalid MountType: {go_quote(mount.type)}", "volumes", number)
            value = "" if mount.bind is None else mount.bind.propagation
            if value and value.lower() not in PROPAGATIONS:
                self._refuse(f"invalid MountPropagation: {go_quote(value)}", "volumes", number)
        conditions = ("", *map(dashed_enum_name, specs.RestartCondition))
        if restart is not None and restart.condition not in conditions:
            message = f"invalid RestartCondition: {go_quote(restart.condition)}"
            self._refuse(message, "deploy", "restart_policy")
        for key, update in (
            ("update_config", deploy.update_config),
            ("rollback_config", deploy.rollback_config),
        ):
            if update is None:
                continue
            for setting, value, enum_type in (
                ("failure action", update.failure_action, specs.FailureAction),
                ("order", update.order, specs.UpdateOrder),
            ):
                if value not in ("", *map(dashed_enum_name, enum_type)):
                    self._refuse(f"unrecognized update {setting} {value}", "deploy", key)
        if deploy.endpoint_mode.lower() not in ("", "vip", "dnsrr"):
            value = deploy.endpoint_mode.lower()
            self._refuse(f"invalid resolution mode: {go_quote(value)}", "deploy", "endpoint_mode")

    def _refuse(self, message: str, *subpath: str | int) -> None:
        raise InvalidEnumValue(message, ("services", self._service.name, *subpath))


_INCOMPATIBLE_OPTIONS: Mapping[str, tuple[str, ...]] = {
    "volume": ("tmpfs", "bind"),
    "image": ("volume", "bind", "tmpfs"),
    "bind": ("volume", "tmpfs"),
    "tmpfs": ("bind", "volume"),
    "npipe": ("volume", "tmpfs"),
    CLUSTER: ("tmpfs", "bind", "volume"),
}
"""The options that are incompatible with each mount type, in the order Docker checks them."""


def _build_volume_options(volume: compose.VolumeConfig, stack: StackName) -> dict[str, str]:
    """Return the options that Docker uses to create a volume if it does not exist yet.

    The driver is stored as an option, because `Mount.driver` would require a plugin on the node.
    For stacks, the plugin is assumed to be installed.
    """
    return {
        "driver": volume.driver,
        **{f"driver_opts.{key}": value for key, value in volume.driver_opts or ()},
        **{f"labels.{key}": value for key, value in add_stack_label(stack, volume.labels)},
    }


def _convert_restart_policy(policy: compose.RestartPolicy) -> specs.RestartPolicy:
    condition = _parse_enum(specs.RestartCondition, policy.condition, specs.RestartCondition.ANY)
    return specs.RestartPolicy(condition, policy.delay, policy.max_attempts or 0, policy.window)


def _convert_update_config(config: compose.UpdateConfig | None) -> specs.UpdateConfig | None:
    if config is None:
        return None
    return specs.UpdateConfig(
        parallelism=1 if config.parallelism is None else config.parallelism,
        delay=config.delay,
        failure_action=_parse_enum(
            specs.FailureAction, config.failure_action, specs.FailureAction.PAUSE
        ),
        monitor=config.monitor or None,
        max_failure_ratio=config.max_failure_ratio,
        order=_parse_enum(specs.UpdateOrder, config.order, specs.UpdateOrder.STOP_FIRST),
    )


def _parse_enum(kind: type[EnumT], word: str, default: EnumT) -> EnumT:
    """Return the enum member for an API name, such as `stop-first`; `default` if it is empty."""
    return kind[word.upper().replace("-", "_")] if word else default


def _is_integer(text: str) -> bool:
    return text.removeprefix("-").removeprefix("+").isdecimal() and text.isascii()
