"""Converts services and tasks to the JSON of the Docker Engine API.

Source: Docker Engine API 1.41, as recorded; moby daemon/cluster/convert/service.go, container.go,
task.go.
"""

from __future__ import annotations

import json
from collections.abc import Iterable

from simswarm.docker.api.object_json import (
    TimeConversion,
    dashed_enum_name,
    enum_name,
    generic_resource_to_json,
    metadata_to_json,
    omit_empty,
    resources_to_json,
)
from simswarm.docker.api.privileges import privileges_to_json
from simswarm.docker.spec_fields import with_default_settings
from simswarm.docker.units import format_api_timestamp
from simswarm.docker.values import parse_size
from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.values import replace, select_by_prefix
from simswarm.swarm.model.networks import Attachment, NetworkReference
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    Service,
    Task,
    TaskState,
    UpdateStatus,
)
from simswarm.swarm.model.secrets_configs import Reference
from simswarm.swarm.model.specs import (
    ContainerSpec,
    EndpointMode,
    EndpointSpec,
    Global,
    GlobalJob,
    Mount,
    Placement,
    Port,
    Replicated,
    ReplicatedJob,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)

FIRST_EPHEMERAL_PORT = 32768


def service_to_json(
    service: Service, *, with_defaults: bool = False, tasks: Iterable[Task] | None = None
) -> JsonObject:
    """Convert a service to API JSON.

    Args:
        service: The service.
        with_defaults: Fill in Swarm's defaults for settings that the spec leaves unset.
        tasks: The tasks to count for `ServiceStatus`. If None, that field is omitted.
    """
    spec = with_default_settings(service.spec) if with_defaults else service.spec
    result = metadata_to_json(service.id, service.meta)
    result["Spec"] = service_spec_to_json(spec)
    if service.previous_spec is not None:
        result["PreviousSpec"] = service_spec_to_json(service.previous_spec)
    result["Endpoint"] = _endpoint_to_json(service)
    if service.update_status is not None:
        result["UpdateStatus"] = _update_status_to_json(service.update_status)
    if tasks is not None:
        result["ServiceStatus"] = service_status_to_json(service, tasks)
    if service.job is not None:
        result["JobStatus"] = {
            "JobIteration": omit_empty(Index=service.job.iteration),
            "LastExecution": format_api_timestamp(service.job.last_execution),
        }
    return result


def service_status_to_json(service: Service, tasks: Iterable[Task]) -> JsonObject:
    """Return a service's `ServiceStatus`: the numbers of running, desired and completed tasks.

    Source: swarmkit manager/controlapi/service.go (ListServiceStatuses).
    """
    iteration = None if service.job is None else service.job.iteration
    service_tasks = [
        task for task in tasks if task.service_id == service.id and task.job_iteration == iteration
    ]
    running = sum(task.status.state == TaskState.RUNNING for task in service_tasks)
    completed = sum(task.status.state == TaskState.COMPLETE for task in service_tasks)
    match service.spec.mode:
        case Replicated(replicas=desired):
            completed = 0
        case ReplicatedJob(max_concurrent=desired):
            pass
        case Global():
            desired = sum(task.desired_state == TaskState.RUNNING for task in service_tasks)
            completed = 0
        case GlobalJob():
            desired = sum(
                task.desired_state == TaskState.COMPLETE and task.status.state != TaskState.COMPLETE
                for task in service_tasks
            )
    return {"RunningTasks": running, "DesiredTasks": desired, "CompletedTasks": completed}


def service_spec_to_json(spec: ServiceSpec) -> JsonObject:
    """Convert a service spec to API JSON."""
    result: JsonObject = {
        "Name": spec.name,
        "Labels": dict(spec.labels),
        "TaskTemplate": {**task_spec_to_json(spec.task), "Runtime": spec.task.runtime.kind},
        "Mode": _service_mode_to_json(spec.mode),
    }
    if spec.update is not None:
        result["UpdateConfig"] = _update_config_to_json(spec.update)
    if spec.rollback is not None:
        result["RollbackConfig"] = _update_config_to_json(spec.rollback)
    if spec.endpoint is not None:
        result["EndpointSpec"] = _endpoint_spec_to_json(spec.endpoint)
    return result


def task_spec_to_json(task: TaskSpec) -> JsonObject:
    """Convert a service's task template to API JSON."""
    result: JsonObject = {
        "ContainerSpec": _container_to_json(task.container),
        "Resources": {
            "Limits": {
                **resources_to_json(task.limits),
                **omit_empty(Pids=task.container.options.pids),
            },
            "Reservations": resources_to_json(task.reservations),
        },
    }
    settings = task.container.options
    swap = {"SwapBytes": settings.swap_bytes, "MemorySwappiness": settings.swappiness}
    result["Resources"] |= {key: value for key, value in swap.items() if value is not None}
    if task.restart is not None:
        result["RestartPolicy"] = _restart_policy_to_json(task.restart)
    result["Placement"] = _placement_to_json(task.placement)
    if task.networks:
        result["Networks"] = [network_reference_to_json(network) for network in task.networks]
    options = dict(task.container.options.log_options)
    if task.log_driver or options:
        result["LogDriver"] = {"Name": task.log_driver, **omit_empty(Options=options)}
    result["ForceUpdate"] = task.force_update
    return result


def _service_mode_to_json(mode: ServiceMode) -> JsonObject:
    match mode:
        case Replicated(replicas=replicas):
            return {"Replicated": {"Replicas": replicas}}
        case Global():
            return {"Global": {}}
        case ReplicatedJob(max_concurrent=concurrent, total_completions=total):
            return {"ReplicatedJob": {"MaxConcurrent": concurrent, "TotalCompletions": total}}
        case GlobalJob():
            return {"GlobalJob": {}}


def _container_to_json(container: ContainerSpec) -> JsonObject:
    options = container.options
    result: JsonObject = {"Image": container.image}
    result |= omit_empty(
        Labels=dict(container.labels),
        Command=list(container.command),
        Args=list(container.args),
        Hostname=container.hostname,
        Env=list(container.env),
        Dir=options.directory,
        User=options.user,
        Groups=list(options.groups),
        Privileges=privileges_to_json(options),
        Init=options.init,
        StopSignal=container.stop_signal,
        TTY=options.tty,
        OpenStdin=options.open_stdin,
        ReadOnly=options.read_only,
        Mounts=[mount_to_json(mount) for mount in container.mounts],
    )
    if container.stop_grace is not None:
        result["StopGracePeriod"] = container.stop_grace
    if container.health is not None:
        result["Healthcheck"] = health_check_to_json(container.health)
    result |= omit_empty(Hosts=list(options.hosts))
    result["DNSConfig"] = omit_empty(
        Nameservers=list(options.nameservers),
        Search=list(options.dns_search),
        Options=list(options.dns_options),
    )
    for kind, references in (("Secret", container.secrets), ("Config", container.configs)):
        if references:
            result[f"{kind}s"] = [
                _file_reference_to_json(kind, reference) for reference in references
            ]
    credentials = options.credential_spec
    if credentials is not None and credentials.config_name:
        used = {"ConfigID": credentials.location, "ConfigName": credentials.config_name}
        result.setdefault("Configs", []).append({**used, "Runtime": {}})
    result["Isolation"] = options.isolation or "default"
    result |= omit_empty(
        Sysctls=dict(options.sysctls),
        CapabilityAdd=list(options.capabilities_add),
        CapabilityDrop=list(options.capabilities_drop),
        Ulimits=[
            {"Name": ulimit.name, "Hard": ulimit.hard, "Soft": ulimit.soft}
            for ulimit in options.ulimits
        ],
        OomScoreAdj=options.oom_score_adj,
    )
    return result


def mount_to_json(mount: Mount) -> JsonObject:
    """Convert a mount to API JSON. The option names are those of `values.parse_mount`."""
    options = dict(mount.options)
    result = {"Type": mount.kind, **omit_empty(Source=mount.source, Target=mount.target)}
    result |= omit_empty(ReadOnly=mount.read_only, Consistency=options.get("consistency"))
    propagation = options.get("bind.propagation")
    nonrecursive = options.get("bind.nonrecursive")
    driver = omit_empty(
        Name=mount.driver or options.get("driver", ""),
        Options=select_by_prefix(mount.options, "driver_opts."),
    )
    if propagation or nonrecursive:
        result["BindOptions"] = omit_empty(
            Propagation=propagation or "rprivate", NonRecursive=bool(nonrecursive)
        )
    volume = omit_empty(
        NoCopy=bool(options.get("volume.nocopy")),
        Labels=select_by_prefix(mount.options, "labels."),
        Subpath=options.get("volume.subpath"),
        DriverConfig=driver,
    )
    tmpfs = omit_empty(
        SizeBytes=parse_size(options.get("tmpfs.size", "0")),
        Mode=int(options.get("tmpfs.mode", "0")),
        Options=json.loads(options.get("tmpfs.options", "[]")),
    )
    return result | omit_empty(VolumeOptions=volume, TmpfsOptions=tmpfs)


def _file_reference_to_json(kind: str, reference: Reference) -> JsonObject:
    target = {
        "Name": reference.file,
        "UID": reference.uid,
        "GID": reference.gid,
        "Mode": reference.mode,
    }
    return {"File": target, f"{kind}ID": reference.id, f"{kind}Name": reference.name}


def health_check_to_json(check: HealthCheck) -> JsonObject:
    """Convert a health check to API JSON."""
    return omit_empty(
        Test=list(check.test),
        Interval=check.interval,
        Timeout=check.timeout,
        StartPeriod=check.start_period,
        StartInterval=check.start_interval,
        Retries=check.retries,
    )


def _restart_policy_to_json(policy: RestartPolicy) -> JsonObject:
    return {
        "Condition": dashed_enum_name(policy.condition),
        **({} if policy.delay is None else {"Delay": policy.delay}),
        "MaxAttempts": policy.max_attempts,
        **({} if policy.window is None else {"Window": policy.window}),
    }


def _placement_to_json(placement: Placement) -> JsonObject:
    return omit_empty(
        Constraints=list(placement.constraints),
        Preferences=[
            {"Spread": {"SpreadDescriptor": preference}} for preference in placement.preferences
        ],
        MaxReplicas=placement.max_replicas,
        Platforms=[{"Architecture": arch, "OS": os} for os, arch in placement.platforms],
    )


def _update_config_to_json(policy: UpdateConfig) -> JsonObject:
    ratio = policy.max_failure_ratio
    return {
        "Parallelism": policy.parallelism,
        **omit_empty(Delay=policy.delay),
        "FailureAction": enum_name(policy.failure_action),
        **omit_empty(Monitor=policy.monitor),
        "MaxFailureRatio": int(ratio) if ratio == int(ratio) else ratio,
        "Order": dashed_enum_name(policy.order),
    }


def _endpoint_spec_to_json(endpoint: EndpointSpec) -> JsonObject:
    mode = "dnsrr" if endpoint.mode is EndpointMode.DNSRR else "vip"
    return {"Mode": mode, **omit_empty(Ports=[port_to_json(port) for port in endpoint.ports])}


def _endpoint_to_json(service: Service) -> JsonObject:
    """Convert the ports and addresses that were allocated for a service, if any."""
    endpoint = service.endpoint
    if endpoint is None:
        return {"Spec": {}}
    virtual_ips = [
        omit_empty(NetworkID=address.network_id, Addr=address.address)
        for address in endpoint.virtual_ips
    ]
    return {
        "Spec": {} if endpoint.spec is None else _endpoint_spec_to_json(endpoint.spec),
        **omit_empty(Ports=[port_to_json(port) for port in endpoint.ports]),
        **omit_empty(VirtualIPs=virtual_ips),
    }


def list_host_ports(task: Task | None) -> list[Port]:
    """Return the host-mode ports that a running task publishes on its node."""
    if task is None or task.endpoint is None or task.status.state is not TaskState.RUNNING:
        return []
    ephemeral = FIRST_EPHEMERAL_PORT + int(task.id, 36) % 20_000
    return [
        replace(port, name="", published=port.published or ephemeral + index)
        for index, port in enumerate(task.endpoint.ports)
        if port.mode == "host"
    ]


def port_to_json(port: Port) -> JsonObject:
    """Convert a published port to API JSON."""
    return {
        **omit_empty(Name=port.name),
        "Protocol": port.protocol,
        "TargetPort": port.target,
        **omit_empty(PublishedPort=port.published),
        "PublishMode": port.mode,
    }


def _update_status_to_json(status: UpdateStatus) -> JsonObject:
    times = {"StartedAt": status.started_at, "CompletedAt": status.completed_at}
    return {
        "State": enum_name(status.state),
        **{key: format_api_timestamp(at) for key, at in times.items() if at is not None},
        "Message": status.message,
    }


def task_to_json(
    task: Task, spec: JsonObject | None = None, convert: TimeConversion = int
) -> JsonObject:
    """Convert a task to API JSON.

    Args:
        task: The task.
        spec: The JSON of the task's spec, if the caller has already converted it.
        convert: A function that is applied to the task's timestamps.
    """
    result = metadata_to_json(task.id, task.meta, convert)
    status = task.status
    result["Labels"] = {}
    result["Spec"] = spec or task_spec_to_json(task.spec)
    result["ServiceID"] = task.service_id
    result |= omit_empty(Slot=task.slot, NodeID=task.node_id)
    result["Status"] = {
        "Timestamp": format_api_timestamp(convert(status.timestamp)),
        "State": STATE_NAMES[status.state],
        **omit_empty(Message=status.message, Err=status.error),
    }
    if status.container is not None:
        result["Status"]["ContainerStatus"] = {
            "ContainerID": status.container.id,
            "PID": status.container.pid,
            "ExitCode": status.container.exit_code or 0,
        }
    ports = [port_to_json(port) for port in list_host_ports(task) for _ in ("IPv4", "IPv6")]
    result["Status"]["PortStatus"] = omit_empty(Ports=ports)
    result["DesiredState"] = STATE_NAMES[task.desired_state]
    if task.generic:
        result["GenericResources"] = [
            generic_resource_to_json(resource) for resource in task.generic
        ]
    if task.job_iteration is not None:
        result["JobIteration"] = omit_empty(Index=task.job_iteration)
    attachments = [_attachment_to_json(attachment) for attachment in task.networks]
    return result | omit_empty(NetworksAttachments=attachments)


def network_reference_to_json(reference: NetworkReference) -> JsonObject:
    """Convert a network reference of a task spec to API JSON."""
    return {
        "Target": reference.target,
        **omit_empty(Aliases=list(reference.aliases), DriverOpts=dict(reference.driver_options)),
    }


def _attachment_to_json(attachment: Attachment) -> JsonObject:
    spec = {"Name": attachment.name, "Scope": "swarm", **omit_empty(Ingress=attachment.is_ingress)}
    return {
        "Network": {"ID": attachment.network_id, "Spec": spec},
        **omit_empty(Addresses=list(attachment.addresses)),
    }
