"""Builds the expectations that measure the effect of an experiment on a service."""

from __future__ import annotations

from simswarm.audits.experiments.kinds import Experiment, MemoryTest, Patch
from simswarm.audits.experiments.observation import FAULT
from simswarm.audits.experiments.setup import Setup
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import format_duration


def expect_availability(setup: Setup, experiment: Experiment, service: str) -> JsonObject:
    """Return the expectation that a service is never down."""
    keys = {
        "service": service,
        "max_downtime": "0s",
        "during": _format_time_window(setup, experiment),
    }
    return {"name": f"{service} is up", "availability": keys}


def expect_data_kept(setup: Setup, experiment: Experiment, service: str) -> JsonObject:
    """Return the expectation that a service keeps its data."""
    keys = {"service": service, "during": _format_time_window(setup, experiment)}
    return {"name": f"{service} keeps its data", "data_kept": keys}


def expect_no_failed_requests(setup: Setup, experiment: Experiment) -> JsonObject:
    """Return the expectation that no request fails."""
    keys = {
        "flow": "customers",
        "failed_requests": 0,
        "during": _format_time_window(setup, experiment),
    }
    return {"name": "no request fails", "availability": keys}


def _format_time_window(setup: Setup, experiment: Experiment) -> str:
    if isinstance(experiment, MemoryTest):
        experiment = experiment.fault
    # In a time range, the id of a patch event refers to its completion, not to its start.
    start = format_duration(setup.first_event_time) if isinstance(experiment, Patch) else FAULT
    return f"{start}..end"
