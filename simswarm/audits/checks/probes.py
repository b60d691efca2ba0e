"""Collects the probes of all checks that start from a suspicious setting in the stack file."""

from __future__ import annotations

from simswarm.audits.checks.host_names import list_unknown_host_probes
from simswarm.audits.checks.kept_addresses import list_kept_address_probes
from simswarm.audits.checks.manager_access import list_manager_probes
from simswarm.audits.checks.reachability import list_reachability_probes
from simswarm.audits.checks.readers import list_reader_probes
from simswarm.audits.checks.shutdown import list_shutdown_probes
from simswarm.audits.experiments.probe import Probe
from simswarm.audits.experiments.setup import Setup


def list_probes(setup: Setup) -> list[Probe]:
    """Return a probe for each suspected weakness. A sound stack has none."""
    return [
        *list_reachability_probes(setup, setup.services),
        *list_unknown_host_probes(setup),
        *list_manager_probes(setup, setup.services),
        *list_kept_address_probes(setup),
        *list_shutdown_probes(setup),
        *list_reader_probes(setup),
    ]
