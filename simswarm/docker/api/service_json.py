"""Services and their tasks as JSON of Docker's Engine API.

Source: Docker Engine API 1.41, as recorded; moby daemon/cluster/convert/service.go, container.go,
task.go.
"""

from __future__ import annotations

import json
from collections.abc import Iterable

from simswarm.docker.api.object_json import (
    Json,
    TimeConversion,
    dashed,
    enum_name,
    generic_json,
    mapping,
    metadata_json,
    omit_empty,
)
from simswarm.docker.api.privileges import privileges_json
from simswarm.docker.spec_fields import default_settings
from simswarm.docker.units import moment
from simswarm.docker.values import size
from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.model.networks import NetworkReference
from simswarm.swarm.model.objects import (
    STATE_NAMES,
    Endpoint,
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
    Resources,
    RestartPolicy,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)


def service_json(
    service: Service, *, with_defaults: bool = False, tasks: Iterable[Task] | None = None
) -> Json:
    """Convert a service.

    Args:
        service: The service.
        with_defaults: Fill in Swarm's defaults where the spec says nothing.
        tasks: Tasks to count for the service's status; None: leave the status out.
    """
    spec = default_settings(service.spec) if with_defaults else service.spec
    shown = metadata_json(service.id, service.meta)
    shown["Spec"] = spec_json(spec)
    if service.previous_spec is not None:
        shown["PreviousSpec"] = spec_json(service.previous_spec)
    shown["Endpoint"] = _endpoint(service)
    if service.update_status is not None:
        shown["UpdateStatus"] = _update_status(service.update_status)
    if tasks is not None:
        shown["ServiceStatus"] = status_json(service, tasks)
    if service.job is not None:
        shown["JobStatus"] = {
            "JobIteration": omit_empty(Index=service.job.iteration),
            "LastExecution": moment(service.job.last_execution),
        }
    return shown


def status_json(service: Service, tasks: Iterable[Task]) -> Json:
    """Count the tasks of a service that run, should run and are completed.

    Source: swarmkit manager/controlapi/service.go (ListServiceStatuses).
    """
    iteration = None if service.job is None else service.job.iteration
    own = [one for one in tasks if one.service_id == service.id and one.job_iteration == iteration]
    running = sum(one.status.state == TaskState.RUNNING for one in own)
    completed = sum(one.status.state == TaskState.COMPLETE for one in own)
    match service.spec.mode:
        case Replicated(replicas=desired):
            completed = 0
        case ReplicatedJob(max_concurrent=desired):
            pass
        case Global():
            desired = sum(one.desired_state == TaskState.RUNNING for one in own)
            completed = 0
        case GlobalJob():
            desired = sum(
                one.desired_state == TaskState.COMPLETE and one.status.state != TaskState.COMPLETE
                for one in own
            )
    return {"RunningTasks": running, "DesiredTasks": desired, "CompletedTasks": completed}


def spec_json(spec: ServiceSpec) -> Json:
    """Convert a service's spec."""
    shown: Json = {
        "Name": spec.name,
        "Labels": mapping(spec.labels),
        "TaskTemplate": {**task_spec_json(spec.task), "Runtime": spec.task.runtime.kind},
        "Mode": _mode(spec.mode),
    }
    if spec.update is not None:
        shown["UpdateConfig"] = _policy(spec.update)
    if spec.rollback is not None:
        shown["RollbackConfig"] = _policy(spec.rollback)
    if spec.endpoint is not None:
        shown["EndpointSpec"] = _endpoint_spec(spec.endpoint)
    return shown


def task_spec_json(task: TaskSpec) -> Json:
    """Convert the template of a service's tasks."""
    shown: Json = {
        "ContainerSpec": _container(task.container),
        "Resources": {
            "Limits": {**_amount(task.limits), **omit_empty(Pids=task.container.options.pids)},
            "Reservations": _amount(task.reservations),
        },
    }
    settings = task.container.options
    swap = {"SwapBytes": settings.swap_bytes, "MemorySwappiness": settings.swappiness}
    shown["Resources"] |= {key: value for key, value in swap.items() if value is not None}
    if task.restart is not None:
        shown["RestartPolicy"] = _restart(task.restart)
    shown["Placement"] = _placement(task.placement)
    if task.networks:
        shown["Networks"] = [reference_json(one) for one in task.networks]
    options = mapping(task.container.options.log_options)
    if task.log_driver or options:
        shown["LogDriver"] = {"Name": task.log_driver, **omit_empty(Options=options)}
    shown["ForceUpdate"] = task.force_update
    return shown


def _mode(mode: ServiceMode) -> Json:
    match mode:
        case Replicated(replicas=replicas):
            return {"Replicated": {"Replicas": replicas}}
        case Global():
            return {"Global": {}}
        case ReplicatedJob(max_concurrent=concurrent, total_completions=total):
            return {"ReplicatedJob": {"MaxConcurrent": concurrent, "TotalCompletions": total}}
        case GlobalJob():
            return {"GlobalJob": {}}


def _container(container: ContainerSpec) -> Json:
    options = container.options
    shown: Json = {"Image": container.image}
    shown |= omit_empty(
        Labels=mapping(container.labels),
        Command=list(container.command),
        Args=list(container.args),
        Hostname=container.hostname,
        Env=list(container.env),
        Dir=options.directory,
        User=options.user,
        Groups=list(options.groups),
        Privileges=privileges_json(options),
        Init=options.init,
        StopSignal=container.stop_signal,
        TTY=options.tty,
        OpenStdin=options.open_stdin,
        ReadOnly=options.read_only,
        Mounts=[mount_json(one) for one in container.mounts],
    )
    if container.stop_grace is not None:
        shown["StopGracePeriod"] = container.stop_grace
    if container.health is not None:
        shown["Healthcheck"] = health_json(container.health)
    shown |= omit_empty(Hosts=list(options.hosts))
    shown["DNSConfig"] = omit_empty(
        Nameservers=list(options.nameservers),
        Search=list(options.dns_search),
        Options=list(options.dns_options),
    )
    for kind, wanted in (("Secret", container.secrets), ("Config", container.configs)):
        if wanted:
            shown[f"{kind}s"] = [_file(kind, one) for one in wanted]
    credentials = options.credential_spec
    if credentials is not None and credentials.config_name:
        used = {"ConfigID": credentials.location, "ConfigName": credentials.config_name}
        shown.setdefault("Configs", []).append({**used, "Runtime": {}})
    shown["Isolation"] = options.isolation or "default"
    shown |= omit_empty(
        Sysctls=mapping(options.sysctls),
        CapabilityAdd=list(options.capabilities_add),
        CapabilityDrop=list(options.capabilities_drop),
        Ulimits=[{"Name": one.name, "Hard": one.hard, "Soft": one.soft} for one in options.ulimits],
        OomScoreAdj=options.oom_score_adj,
    )
    return shown


def mount_json(mount: Mount) -> Json:
    """Convert a mount; see `values.mount` for the names of its options."""
    options = dict(mount.options)

    def below(prefix: str) -> dict[str, str]:
        given = options.items()
        return {key.removeprefix(prefix): one for key, one in given if key.startswith(prefix)}

    shown = {"Type": mount.kind, **omit_empty(Source=mount.source, Target=mount.target)}
    shown |= omit_empty(ReadOnly=mount.read_only, Consistency=options.get("consistency"))
    spread, nested = options.get("bind.propagation"), options.get("bind.nonrecursive")
    driver = omit_empty(
        Name=mount.driver or options.get("driver", ""), Options=below("driver_opts.")
    )
    if spread or nested:
        shown["BindOptions"] = omit_empty(
            Propagation=spread or "rprivate", NonRecursive=bool(nested)
        )
    volume = omit_empty(
        NoCopy=bool(options.get("volume.nocopy")),
        Labels=below("labels."),
        Subpath=options.get("volume.subpath"),
        DriverConfig=driver,
    )
    tmpfs = omit_empty(
        SizeBytes=size(options.get("tmpfs.size", "0")),
        Mode=int(options.get("tmpfs.mode", "0")),
        Options=json.loads(options.get("tmpfs.options", "[]")),
    )
    return shown | omit_empty(VolumeOptions=volume, TmpfsOptions=tmpfs)


def _file(kind: str, wanted: Reference) -> Json:
    target = {"Name": wanted.file, "UID": wanted.uid, "GID": wanted.gid, "Mode": wanted.mode}
    return {"File": target, f"{kind}ID": wanted.id, f"{kind}Name": wanted.name}


def health_json(check: HealthCheck) -> Json:
    """Convert a health check."""
    return omit_empty(
        Test=list(check.test),
        Interval=check.interval,
        Timeout=check.timeout,
        StartPeriod=check.start_period,
        StartInterval=check.start_interval,
        Retries=check.retries,
    )


def _amount(amount: Resources) -> Json:
    return omit_empty(
        NanoCPUs=amount.nano_cpus,
        MemoryBytes=amount.memory_bytes,
        GenericResources=[generic_json(one) for one in amount.generic],
    )


def _restart(policy: RestartPolicy) -> Json:
    return {
        "Condition": dashed(policy.condition),
        **({} if policy.delay is None else {"Delay": policy.delay}),
        "MaxAttempts": policy.max_attempts,
        **({} if policy.window is None else {"Window": policy.window}),
    }


def _placement(placement: Placement) -> Json:
    return omit_empty(
        Constraints=list(placement.constraints),
        Preferences=[{"Spread": {"SpreadDescriptor": one}} for one in placement.preferences],
        MaxReplicas=placement.max_replicas,
        Platforms=[{"Architecture": arch, "OS": os} for os, arch in placement.platforms],
    )


def _policy(policy: UpdateConfig) -> Json:
    ratio = policy.max_failure_ratio
    return {
        "Parallelism": policy.parallelism,
        **omit_empty(Delay=policy.delay),
        "FailureAction": enum_name(policy.failure_action),
        **omit_empty(Monitor=policy.monitor),
        "MaxFailureRatio": int(ratio) if ratio == int(ratio) else ratio,
        "Order": dashed(policy.order),
    }


def _endpoint_spec(endpoint: EndpointSpec) -> Json:
    mode = "dnsrr" if endpoint.mode is EndpointMode.DNSRR else "vip"
    return {"Mode": mode, **omit_empty(Ports=[port_json(one) for one in endpoint.ports])}


def _endpoint(service: Service) -> Json:
    """Convert the ports and addresses that were allocated for a service, if any."""
    given = service.endpoint
    if given is None:
        return {"Spec": {}}
    return {
        "Spec": {} if given.spec is None else _endpoint_spec(given.spec),
        **omit_empty(Ports=[port_json(one) for one in given.ports]),
        **virtual_json(given),
    }


def port_json(port: Port) -> Json:
    """Convert a published port."""
    return {
        **omit_empty(Name=port.name),
        "Protocol": port.protocol,
        "TargetPort": port.target,
        **omit_empty(PublishedPort=port.published),
        "PublishMode": port.mode,
    }


def _update_status(status: UpdateStatus) -> Json:
    return {
        "State": enum_name(status.state),
        **({} if status.started_at is None else {"StartedAt": moment(status.started_at)}),
        **({} if status.completed_at is None else {"CompletedAt": moment(status.completed_at)}),
        "Message": status.message,
    }


def task_json(task: Task, spec: Json | None = None, convert: TimeConversion = int) -> Json:
    """Convert a task. `spec`: its converted spec, if known. `convert` changes its times."""
    shown = metadata_json(task.id, task.meta, convert)
    status = task.status
    shown["Labels"] = {}
    shown["Spec"] = spec or task_spec_json(task.spec)
    shown["ServiceID"] = task.service_id
    shown |= omit_empty(Slot=task.slot, NodeID=task.node_id)
    shown["Status"] = {
        "Timestamp": moment(convert(status.timestamp)),
        "State": STATE_NAMES[status.state],
        **omit_empty(Message=status.message, Err=status.error),
    }
    if status.container is not None:
        shown["Status"]["ContainerStatus"] = {
            "ContainerID": status.container.id,
            "PID": status.container.pid,
            "ExitCode": status.container.exit_code or 0,
        }
    shown["Status"]["PortStatus"] = {}
    shown["DesiredState"] = STATE_NAMES[task.desired_state]
    if task.generic:
        shown["GenericResources"] = [generic_json(one) for one in task.generic]
    if task.job_iteration is not None:
        shown["JobIteration"] = omit_empty(Index=task.job_iteration)
    return shown | attachments_json(task)


def reference_json(reference: NetworkReference) -> Json:
    """Convert a reference to a network in a task's spec."""
    return {
        "Target": reference.target,
        **omit_empty(Aliases=list(reference.aliases), DriverOpts=mapping(reference.driver_options)),
    }


def virtual_json(endpoint: Endpoint | None) -> Json:
    """Convert a service's virtual addresses, if it has any."""
    given = () if endpoint is None else endpoint.virtual_ips
    return omit_empty(
        VirtualIPs=[omit_empty(NetworkID=one.network_id, Addr=one.address) for one in given]
    )


def attachments_json(task: Task) -> Json:
    """Convert the networks that a task is attached to, if any."""
    return omit_empty(
        NetworksAttachments=[
            {
                "Network": {"ID": one.network_id, "Spec": {"Name": one.name, "Scope": "swarm"}},
                **omit_empty(Addresses=list(one.addresses)),
            }
            for one in task.networks
        ]
    )
