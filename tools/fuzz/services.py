"""Generates random services with unusual settings, as the content of a stack file.

    which features exist in this hunt ──> 2 to 5 services, each with some of them ──> a stack

Operator commands are generated in `operating.py`, and faults in `target.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from simswarm.runner.faults.random_stream import RandomStream
from simswarm.scenario.loading.stack_files import LOCKED

Data = dict[str, Any]

_QUICK: Data = {"pull": "300ms", "listen": "0s"}
"""Settings for servers that listen immediately: a health check may allow only a second."""
IMAGES: dict[str, Data] = {
    "good:1": _QUICK | {"start": "200ms"},
    "good:2": _QUICK | {"start": "200ms..1s"},
    "slow:1": _QUICK | {"start": "1500ms", "stop": "2s"},
    "deaf:1": _QUICK | {"stop": "30s"},
    "brief:1": _QUICK | {"start": "200ms", "exit": {"after": "1s..4s"}, "job": "1s"},
    "flaky:1": _QUICK | {"start": "200ms", "exit": {"after": "1s..4s", "code": 1}, "job": "1s"},
    "sick:1": {"pull": "300ms", "start": "200ms", "healthy": "never"},
    "broken:1": {"pull": "300ms", "start": "fail"},
    "absent:1": {"pull": "missing"},
}
REPAIRED_IMAGES: dict[str, Data] = {
    "brief:1": {"exit": "never"},
    "flaky:1": {"exit": "never"},
    "sick:1": {"healthy": "500ms"},
    "broken:1": {"start": "200ms"},
    "absent:1": {"pull": "300ms"},
}
"""Image overrides that are applied at the end of a run, so that every service can converge."""
CONSTRAINTS = (
    "node.labels.disk==ssd",
    "node.labels.disk!=ssd",
    "node.role==worker",
    "node.role==manager",
    "node.hostname!=w1",
)
"""Placement constraints; every generated swarm has a node that satisfies each of them."""
SECRETS = ("key", "spare")
CONFIGS = ("tuning", "other")
VOLUMES = ("data", "cache")
NETWORKS = ("front", "back")
FAILURE_RATIOS = (0.25, 0.5)
"""Limits that the failure ratio can hit exactly, so that runs distinguish `<` from `<=`."""


@dataclass
class DrawnService:
    """The spec of a randomly generated service, in stack file format."""

    number: int
    content: Data
    deploy: Data = field(default_factory=dict)
    is_in_mesh: bool = False

    @property
    def name(self) -> str:
        """The service's name in the stack."""
        return f"s{self.number}"

    @property
    def mode(self) -> str:
        """The service's mode, as written in a stack file."""
        return str(self.deploy.get("mode", "replicated"))

    @property
    def is_job(self) -> bool:
        """True if the service is a replicated or global job."""
        return self.mode.endswith("job")

    @property
    def placement(self) -> Data:
        """The service's placement settings, which are created on first access."""
        placement: Data = self.deploy.setdefault("placement", {})
        return placement


Feature = Callable[[RandomStream, DrawnService], None]


def _draw_mode(rng: RandomStream, service: DrawnService) -> None:
    service.deploy["mode"] = mode = rng.choice(("global", "replicated-job", "global-job"))
    if mode != "replicated-job":
        del service.deploy["replicas"]
    if service.is_job:
        service.content["image"] = "brief:1"
        service.deploy.pop("update_config", None)


def _draw_image(rng: RandomStream, service: DrawnService) -> None:
    service.content["image"] = rng.choice(
        ("brief:1", "flaky:1", *(() if service.is_job else IMAGES))
    )


def _draw_constraints(rng: RandomStream, service: DrawnService) -> None:
    service.placement["constraints"] = rng.sample(CONSTRAINTS, rng.weighted(((1, 3), (2, 1))))


def _draw_placement_preferences(rng: RandomStream, service: DrawnService) -> None:
    keys = rng.sample(("node.labels.zone", "node.labels.disk"), rng.number(1, 2))
    service.placement["preferences"] = [{"spread": key} for key in keys]


def _draw_max_replicas(rng: RandomStream, service: DrawnService) -> None:
    if service.mode == "replicated":
        service.placement["max_replicas_per_node"] = rng.number(1, 2)


def _draw_resources(rng: RandomStream, service: DrawnService) -> None:
    """Give a service large random resource reservations, so that some tasks may stay pending.

    Two tasks with 1.5 CPUs, 2G of memory or one GPU fill a node exactly.
    """
    gpu = {"discrete_resource_spec": {"kind": "gpu", "value": 1}}
    reserved: Sequence[tuple[Data, int]] = (
        *(({"cpus": "2"}, 2), ({"memory": "3G"}, 2), ({"cpus": "0.5", "memory": "2G"}, 1)),
        *(({"cpus": "1.5", "memory": "500M"}, 1), ({"generic_resources": [gpu]}, 1)),
    )
    service.deploy["resources"] = {"reservations": rng.weighted(reserved)}
    if rng.one_in(2):
        service.deploy["resources"]["limits"] = {"cpus": "3", "memory": "4G"}
    if "replicas" in service.deploy:
        service.deploy["replicas"] = rng.number(4, 8)


def _draw_restart_policy(rng: RandomStream, service: DrawnService) -> None:
    condition = rng.choice(("any", "none", "on-failure"))
    policy: Data = {"delay": rng.choice(("0s", "500ms", "2s", "4s")), "condition": condition}
    if rng.one_in(2):
        policy["max_attempts"] = rng.number(1, 3)
        if rng.one_in(2):
            policy["window"] = rng.choice(("3s", "8s"))
    service.deploy["restart_policy"] = policy
    if (len(policy) > 2 or condition != "any") and not service.is_job:
        # such a policy has an effect only if containers end
        service.content["image"] = rng.choice(("flaky:1", "brief:1", service.content["image"]))


def _draw_update_config(rng: RandomStream, service: DrawnService) -> None:
    if service.is_job:
        return
    for key in ("update_config", "rollback_config"):
        service.deploy[key] = config = {
            "parallelism": rng.number(0, 3),
            "delay": rng.choice(("0s", "500ms", "2s")),
            "monitor": rng.choice(("500ms", "2s", "4s")),
            "order": rng.choice(("stop-first", "start-first")),
            "failure_action": rng.choice(("continue", "pause")),
        }
        if key == "update_config" and rng.one_in(3):
            config["failure_action"] = "rollback"
        if rng.one_in(3):
            config["max_failure_ratio"] = rng.choice(FAILURE_RATIOS)


def _draw_ports(rng: RandomStream, service: DrawnService) -> None:
    port: Data = {"target": 80}
    service.content["ports"] = [port]
    if rng.one_in(2):
        port["published"] = 8000 + service.number
    if rng.one_in(3):
        port["mode"] = "host"


def _use_dns_round_robin(rng: RandomStream, service: DrawnService) -> None:
    if "ports" not in service.content:
        service.deploy["endpoint_mode"] = "dnsrr"


def _draw_volumes(rng: RandomStream, service: DrawnService) -> None:
    service.content["volumes"] = [f"{name}:/{name}" for name in rng.subset(VOLUMES)]


def _draw_secrets(rng: RandomStream, service: DrawnService) -> None:
    service.content["secrets"] = rng.subset(SECRETS)


def _draw_configs(rng: RandomStream, service: DrawnService) -> None:
    service.content["configs"] = rng.subset(CONFIGS)


def _draw_networks(rng: RandomStream, service: DrawnService) -> None:
    service.content["networks"] = rng.subset(NETWORKS)


def _draw_healthcheck(rng: RandomStream, service: DrawnService) -> None:
    interval = rng.choice(("500ms", "2s"))
    service.content["healthcheck"] = {"test": "true", "interval": interval, "retries": 2}


def _draw_stop_grace_period(rng: RandomStream, service: DrawnService) -> None:
    service.content["stop_grace_period"] = rng.choice(("1s", "4s"))


FEATURES: tuple[Feature, ...] = (
    *(
        _draw_mode,
        _draw_image,
        _draw_constraints,
        _draw_placement_preferences,
        _draw_max_replicas,
        _draw_resources,
        _draw_restart_policy,
        _draw_update_config,
    ),
    *(
        _draw_ports,
        _use_dns_round_robin,
        _draw_volumes,
        _draw_secrets,
        _draw_configs,
        _draw_networks,
        _draw_healthcheck,
        _draw_stop_grace_period,
    ),
)
"""The possible features of a service, in the order in which they are drawn."""


def draw_services(rng: RandomStream) -> list[DrawnService]:
    """Generate two to five services, each with a random subset of the optional settings."""
    enabled_features = rng.subset(FEATURES)
    plain = rng.number(0, 1)  # number of services without any feature
    generated = []
    for number in range(1, rng.number(2, 5) + 1):
        service = DrawnService(number, {"image": "good:1"}, {"replicas": rng.number(1, 5)})
        if rng.one_in(2):
            service.deploy["update_config"] = {"failure_action": "continue"}
        for feature in enabled_features:
            if number > plain and rng.one_in(2):
                feature(rng, service)
        generated.append(service)
    return generated


def build_stack(services: Sequence[DrawnService]) -> Data:
    """Build the contents of a stack file from the current specs of the services."""
    content = {
        "services": {
            service.name: {**service.content, "deploy": service.deploy} for service in services
        },
        "networks": {name: {} for name in NETWORKS},
        "volumes": {name: {} for name in VOLUMES},
        "secrets": {name: {"file": name} for name in SECRETS},
        "configs": {name: {"file": name} for name in CONFIGS},
        LOCKED: {
            "files": {
                "secret": {name: {"sha256": "00" * 32, "size": 8} for name in SECRETS},
                "config": {name: {"base64": "eA=="} for name in CONFIGS},
            }
        },
    }
    return deepcopy(content)
