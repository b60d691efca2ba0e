"""Rules that changed between versions."""

import re

import pytest

from simswarm.runner.results.result import NOT_MODELLED
from simswarm.swarm.model.versions import SINCE, Rules, get_version_rules, release, version
from tests.paths import ROOT

CARD = ROOT / "docs" / "model-card.md"


def test_rules_follow_the_version_of_the_engine() -> None:
    assert get_version_rules("20.10") == get_version_rules("20.10.24") == Rules()
    assert get_version_rules("23.0.1") == Rules(
        cluster_volumes=True, new_capabilities=True, reconnects_on_demand=True
    )
    assert get_version_rules("23").remove_tasks_of_removed_jobs, "23 is the newest 23"
    assert not get_version_rules("25.0.2").accept_larger_counts
    assert get_version_rules("25.0.3").accept_larger_counts
    assert all(getattr(get_version_rules("29.8.0"), rule) for rule in SINCE)


def test_a_backport_applies_only_to_the_rest_of_its_series() -> None:
    fixed = ["25.0.13", "25.0.13-ce", "25", "29.0.0", "29", "30"]
    others = ["20.10", "23", "24", "25.0.12", "26.0.0", "27", "28.2", "28"]
    engines = fixed + others
    assert [name for name in engines if get_version_rules(name).tolerates_reordering] == fixed


def test_a_series_means_its_last_release() -> None:
    asked = ("20.10", "28", "28.3", "28.3.1", "30", "")
    assert list(map(release, asked)) == [
        "20.10.24",
        "28.5.2",
        "28.3.3",
        "28.3.1",
        "30.0.0",
        "29.8.2",
    ]


@pytest.mark.parametrize("text", ["", "newest", "20..10", "1.2.3.4"])
def test_an_invalid_version_parses_as_none(text: str) -> None:
    assert version(text) is None


def test_the_model_card_lists_everything_that_results_call_unmodeled() -> None:
    card = " ".join(CARD.read_text().split())
    assert [one for one in NOT_MODELLED if f"- {one}" not in card] == []


def test_the_model_card_documents_every_change() -> None:
    versions = re.findall(r"^\| ([0-9.]+) \| .+ \| .+ \|$", CARD.read_text(), re.MULTILINE)
    assert versions == [".".join(map(str, since)) for since in SINCE.values()]
