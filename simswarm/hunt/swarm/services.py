"""Generates random services with unusual settings, as the content of a stack file.

    which features exist in this hunt ──> 2 to 5 services, each with some of them ──> a stack

Not here: what an operator does with them (`operating.py`), faults (`target.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from simswarm.runner.faults.dice import Dice
from simswarm.scenario.loading.stack_files import LOCKED

Data = dict[str, Any]

_QUICK: Data = {"pull": "300ms", "listen": "0s"}
"""Servers listen at once, because `_health` allows as little as a second for that."""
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
MENDED_IMAGES: dict[str, Data] = {
    "brief:1": {"exit": "never"},
    "flaky:1": {"exit": "never"},
    "sick:1": {"healthy": "500ms"},
    "broken:1": {"start": "200ms"},
    "absent:1": {"pull": "300ms"},
}
"""The change at the end of a hunt, after which every service can come to rest."""
CONSTRAINTS = (
    "node.labels.disk==ssd",
    "node.labels.disk!=ssd",
    "node.role==worker",
    "node.role==manager",
    "node.hostname!=w1",
)
"""Every generated swarm has a node for each of them."""
SECRETS = ("key", "spare")
CONFIGS = ("tuning", "other")
VOLUMES = ("data", "cache")
NETWORKS = ("front", "back")
FAILURE_RATIOS = (0.25, 0.5)
"""The share of failed tasks can equal these limits exactly, which tells `<` from `<=`."""


@dataclass
class DrawnService:
    """A generated service."""

    number: int
    content: Data
    deploy: Data = field(default_factory=dict)
    is_in_mesh: bool = False

    @property
    def name(self) -> str:
        """Its name in the stack."""
        return f"s{self.number}"

    @property
    def mode(self) -> str:
        """Its mode, as in a stack file."""
        return str(self.deploy.get("mode", "replicated"))

    @property
    def is_job(self) -> bool:
        """True if its tasks are to complete."""
        return self.mode.endswith("job")

    @property
    def placement(self) -> Data:
        """Its placement settings; created if there are none."""
        placement: Data = self.deploy.setdefault("placement", {})
        return placement


Feature = Callable[[Dice, DrawnService], None]


def _mode(dice: Dice, service: DrawnService) -> None:
    service.deploy["mode"] = mode = dice.choice(("global", "replicated-job", "global-job"))
    if mode != "replicated-job":
        del service.deploy["replicas"]
    if service.is_job:
        service.content["image"] = "brief:1"
        service.deploy.pop("update_config", None)


def _image(dice: Dice, service: DrawnService) -> None:
    service.content["image"] = dice.choice(
        ("brief:1", "flaky:1", *(() if service.is_job else IMAGES))
    )


def _constraints(dice: Dice, service: DrawnService) -> None:
    service.placement["constraints"] = dice.sample(CONSTRAINTS, dice.weighted(((1, 3), (2, 1))))


def _preferences(dice: Dice, service: DrawnService) -> None:
    keys = dice.sample(("node.labels.zone", "node.labels.disk"), dice.number(1, 2))
    service.placement["preferences"] = [{"spread": key} for key in keys]


def _max_replicas(dice: Dice, service: DrawnService) -> None:
    if service.mode == "replicated":
        service.placement["max_replicas_per_node"] = dice.number(1, 2)


def _resources(dice: Dice, service: DrawnService) -> None:
    """Reserve more resources than the nodes may have, so that some tasks stay pending.

    Two tasks with 1.5 CPUs, 2G of memory or one GPU fill a node exactly.
    """
    gpu = {"discrete_resource_spec": {"kind": "gpu", "value": 1}}
    reserved: Sequence[tuple[Data, int]] = (
        *(({"cpus": "2"}, 2), ({"memory": "3G"}, 2), ({"cpus": "0.5", "memory": "2G"}, 1)),
        *(({"cpus": "1.5", "memory": "500M"}, 1), ({"generic_resources": [gpu]}, 1)),
    )
    service.deploy["resources"] = {"reservations": dice.weighted(reserved)}
    if dice.one_in(2):
        service.deploy["resources"]["limits"] = {"cpus": "3", "memory": "4G"}
    if "replicas" in service.deploy:
        service.deploy["replicas"] = dice.number(4, 8)


def _restarts(dice: Dice, service: DrawnService) -> None:
    condition = dice.choice(("any", "none", "on-failure"))
    policy: Data = {"delay": dice.choice(("0s", "500ms", "2s", "4s")), "condition": condition}
    if dice.one_in(2):
        policy["max_attempts"] = dice.number(1, 3)
        if dice.one_in(2):
            policy["window"] = dice.choice(("3s", "8s"))
    service.deploy["restart_policy"] = policy
    if (len(policy) > 2 or condition != "any") and not service.is_job:
        # such a policy has an effect only if containers end
        service.content["image"] = dice.choice(("flaky:1", "brief:1", service.content["image"]))


def _updates(dice: Dice, service: DrawnService) -> None:
    if service.is_job:
        return
    for key in ("update_config", "rollback_config"):
        service.deploy[key] = config = {
            "parallelism": dice.number(0, 3),
            "delay": dice.choice(("0s", "500ms", "2s")),
            "monitor": dice.choice(("500ms", "2s", "4s")),
            "order": dice.choice(("stop-first", "start-first")),
            "failure_action": dice.choice(("continue", "pause")),
        }
        if key == "update_config" and dice.one_in(3):
            config["failure_action"] = "rollback"
        if dice.one_in(3):
            config["max_failure_ratio"] = dice.choice(FAILURE_RATIOS)


def _ports(dice: Dice, service: DrawnService) -> None:
    port: Data = {"target": 80}
    service.content["ports"] = [port]
    if dice.one_in(2):
        port["published"] = 8000 + service.number
    if dice.one_in(3):
        port["mode"] = "host"


def _dnsrr(dice: Dice, service: DrawnService) -> None:
    if "ports" not in service.content:
        service.deploy["endpoint_mode"] = "dnsrr"


def _volumes(dice: Dice, service: DrawnService) -> None:
    service.content["volumes"] = [f"{name}:/{name}" for name in dice.subset(VOLUMES)]


def _secrets(dice: Dice, service: DrawnService) -> None:
    service.content["secrets"] = dice.subset(SECRETS)


def _configs(dice: Dice, service: DrawnService) -> None:
    service.content["configs"] = dice.subset(CONFIGS)


def _networks(dice: Dice, service: DrawnService) -> None:
    service.content["networks"] = dice.subset(NETWORKS)


def _health(dice: Dice, service: DrawnService) -> None:
    interval = dice.choice(("500ms", "2s"))
    service.content["healthcheck"] = {"test": "true", "interval": interval, "retries": 2}


def _grace(dice: Dice, service: DrawnService) -> None:
    service.content["stop_grace_period"] = dice.choice(("1s", "4s"))


FEATURES: tuple[Feature, ...] = (
    *(_mode, _image, _constraints, _preferences, _max_replicas, _resources, _restarts, _updates),
    *(_ports, _dnsrr, _volumes, _secrets, _configs, _networks, _health, _grace),
)
"""The possible features of a service, in the order in which they are drawn."""


def services(dice: Dice) -> list[DrawnService]:
    """Draw services with a random subset of the features."""
    exist = dice.subset(FEATURES)
    plain = dice.number(0, 1)  # number of services without any feature
    found = []
    for number in range(1, dice.number(2, 5) + 1):
        service = DrawnService(number, {"image": "good:1"}, {"replicas": dice.number(1, 5)})
        if dice.one_in(2):
            service.deploy["update_config"] = {"failure_action": "continue"}
        for feature in exist:
            if number > plain and dice.one_in(2):
                feature(dice, service)
        found.append(service)
    return found


def stack(found: Sequence[DrawnService]) -> Data:
    """Return the present specs of these services as a stack."""
    content = {
        "services": {
            service.name: {**service.content, "deploy": service.deploy} for service in found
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
