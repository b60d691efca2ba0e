"""The documentation of Raft hunts lists every profile, kind of fault and invariant."""

from __future__ import annotations

import re

import pytest

from simswarm.hunt.raft.draw import PROFILES
from simswarm.hunt.raft.fault_generators import KINDS
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import play
from simswarm.hunt.raft.states import PROBES
from tests.hunt.fault_kinds import FAULT_KINDS
from tests.paths import ROOT

PAGE = ROOT / "docs/contributing/hunted-members.md"


def named() -> set[str]:
    return set(re.findall(r"`([^`]+)`", PAGE.read_text().replace("\n", " ")))


def test_profiles_and_kinds_are_named():
    assert set(PROFILES) | set(KINDS) <= named()


def test_every_invariant_is_named():
    invariants = set(play(Plan(fault_phase=0)).checked)
    assert len(invariants) > 40
    assert invariants <= named()


@pytest.mark.parametrize("names", [PROBES, FAULT_KINDS])
def test_coverage_goals_have_distinct_names(names):
    assert len(set(names)) == len(names)
