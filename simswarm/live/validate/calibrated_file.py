"""Build the scenario that `--calibrate` writes, and check that it fails as the real runs did."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from simswarm.live.validate.calibration import Change
from simswarm.live.validate.failures import find_unpredicted_failures
from simswarm.live.validate.runs import RealRun, Sample, simulate_in_process
from simswarm.runner.seeds import SEEDS
from simswarm.scenario.loading.load import Settings, read_scenario, require_valid
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario_data
from simswarm.scenario.model import Scenario
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.files import NamedFiles
from simswarm.scenario.text.settings import set_value_at_path


def format_calibrated_scenario(data: dict[str, Any], changes: Sequence[Change]) -> str:
    """Return the text of a scenario with the measured settings."""
    if isinstance(profile := data.get("cluster", {}).get("network"), str):
        data, _ = set_value_at_path(data, "cluster.network", {"profile": profile})
    for change in changes:
        data, _ = set_value_at_path(data, change.path, change.after)
    return format_scenario_data(data)


def load_calibrated_scenario(
    text: str, folder: Path, settings: Settings, key: SecretKey
) -> Scenario:
    """Load the text of a calibrated scenario as if its file were in `folder`.

    Raises:
        ScenarioErrors: It is no valid scenario.
    """
    return require_valid(*read_scenario(text, settings, named=NamedFiles(folder, key=key))).scenario


def find_unreproduced_failures(calibrated: Scenario, runs: Sequence[RealRun]) -> list[str]:
    """Describe what failed in the real runs, but doesn't when `simswarm run` simulates the file."""
    seeds = [calibrated.seed] if "seed" in calibrated.model_fields_set else SEEDS
    samples = simulate_in_process(format_locked_scenario(calibrated), seeds, static_arp=False)
    failures = [failure.summary for failure in find_unpredicted_failures(samples, runs)]
    return list(dict.fromkeys((*failures, *_find_vanished_failures(samples, runs))))


def _find_vanished_failures(samples: Sequence[Sample], runs: Sequence[RealRun]) -> Iterator[str]:
    simulated = {name for sample in samples for name in _list_failed_checks(sample)}
    for run in runs:
        for name in _list_failed_checks(run.sample):
            if name not in simulated:
                yield f"'{name}' failed"


def _list_failed_checks(sample: Sample) -> list[str]:
    failed = (name for name, outcome in sample.outcomes.items() if outcome.verdict == "fail")
    return [*failed, *sample.broken]
