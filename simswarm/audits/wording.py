"""Words a finding twice: as a risk of the real stack, and as what happened in the simulation."""

from __future__ import annotations

from simswarm.audits.checks.findings import Finding
from simswarm.audits.experiments.kinds import (
    BROKEN_RELEASE_LIFETIME,
    Baseline,
    Crash,
    Deploy,
    Experiment,
    Patch,
    Release,
    TaskExit,
    describe_experiment,
)
from simswarm.audits.experiments.observation import Effect
from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.weakness import ServiceImpact, format_seconds
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.words import plural

_RISKS = {
    "broken-release": "if a new image of {} crashes, Swarm doesn't roll back",
    "deploy-loses-requests": "each deploy of {} can fail requests",
    "never-restarted": "if a task of {} keeps failing, or loses its node, it may not be replaced",
    "out-of-memory": "{} can be killed for lack of memory",
    "patching": "rebooting the nodes one by one can take {} down",
    "quorum": "{} can lose its quorum",
    "single-node": "{} can go down if a single node fails",
    "single-replica": "if the node of {} fails, the service is down until Swarm moves it",
    "single-zone": "{} can go down if a single zone or rack fails",
    "stop-timeout": "a deploy can kill {} before it has finished its work",
    "update-stuck": "a deploy of {} can get stuck",
}
"""The risk for each check whose message states the result of one run."""
_DEPLOY_RISKS = {
    "data-left-behind": "{} can start without its data",
    "major-upgrade": "{} can refuse to start",
    "quorum": "{} can lose its quorum",
    "two-writers": "{} can share its files with another server",
    "update-stuck": "{} is not updated",
}


def describe_risk(finding: Finding, services: str) -> str:
    """Return one sentence on what can happen to `services`, which all have this finding."""
    risk = _RISKS.get(finding.check)
    match finding.check, finding.experiment, finding.effect:
        case check, Deploy(), _ if check in _DEPLOY_RISKS:
            risk = f"if you deploy this change, {_DEPLOY_RISKS[check]}"
        case _, Release(kind="one-node"), _:
            risk = None
        case "never-restarted", TaskExit(code=0), _:
            risk = "a task of {} is not replaced if it exits with code 0"
        case "broken-release", _, Effect(update="rollback_completed"):
            risk = "if a new image of {} crashes, requests can fail despite the rollback"
    if risk is not None:
        return risk.format(services)
    impact = finding.impact
    return str(impact._replace(service=services)) if isinstance(impact, ServiceImpact) else impact


def describe_fault(experiment: Experiment) -> str:
    """Return the start of a sentence about a run, such as `after node w1 failed`."""
    match experiment:
        case Crash(domain=domain, is_after_patch=is_after_patch):
            failed = f"{domain or f'node {experiment.description}'} failed"
            return f"when {failed} after rolling reboots" if is_after_patch else f"after {failed}"
        case Patch():
            return "while the nodes were drained and rebooted in turn"
        case Release(kind="broken"):
            lifetime = format_seconds(BROKEN_RELEASE_LIFETIME / SECOND)
            return f"with an image that never answers and exits after {lifetime}"
        case Release(kind="slow", listen=int(listen)):
            return f"with an image that takes {format_seconds(listen / SECOND)} to start"
        case Release(kind="one-node"):
            return "in a deploy on a swarm of one node"
        case Release(kind="good"):
            return "in a deploy of a working image"
        case TaskExit(code=code, times=times):
            return f"after a task exited with code {code}" + (
                f", {times} times" if times > 1 else ""
            )
        case Baseline():
            return "in the first deploy, without any fault"
        case Deploy():
            return "starting from the old version"
        case Probe():
            return "in a run that tests this"
    return f"in a test of {describe_experiment(experiment)}"


def describe_outcome(finding: Finding) -> str:
    """Return what the run of a finding has recorded, such as `web was down for 7 s`."""
    name = finding.service
    effect = finding.effect
    if name is None:
        return "the swarm had no leader"
    match finding.check, finding.experiment:
        case "unreachable", _:
            return "the requests failed"
        case "needs-manager", _:
            return f"Swarm placed {name} on a worker"
        case "data-left-behind", Probe():
            return f"Swarm placed {name} on a node without that data"
        case ("out-of-memory" | "stop-timeout" | "quorum", _) | (_, Deploy()):
            return finding.message
    return finding.message if effect is None else _describe_effect(finding, name, effect)


def _describe_effect(finding: Finding, name: str, effect: Effect) -> str:
    match finding.check:
        case "data-left-behind" if effect.has_lost_data and effect.down and not effect.is_down:
            return f"{name} was back in {format_seconds(effect.down)}, without its data"
        case "data-left-behind":
            return f"a new task of {name} started without its data"
        case "two-writers" if others := [rival for rival in effect.rivals if rival != name]:
            return f"{name} and {', '.join(others)} ran at once"
        case "two-writers":
            return f"several tasks of {name} ran at once"
        case "moving-address":
            return f"{name} moved to node {', '.join(effect.nodes)}"
        case "no-room" | "update-stuck" if effect.pending:
            return f"a task of {name} stayed pending"
        case "slow-start":
            return f"Swarm stopped the new tasks of {name} as unhealthy"
        case "never-restarted" | "never-starts" | "no-room":
            return f"{name} was left with {plural(len(effect.nodes), 'running task')}"
    if effect.is_down or effect.is_failing:
        return f"{name} stayed down" if effect.is_down else f"requests to {name} kept failing"
    if effect.down >= effect.failing:
        return f"{name} was down for {format_seconds(effect.down)}"
    return f"{name} failed as many requests as it gets in {format_seconds(effect.failing)}"
