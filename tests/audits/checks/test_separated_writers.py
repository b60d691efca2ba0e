"""Services that write to a local volume of the same name, but are pinned to different nodes."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.readers import (
    list_separate_files_assumptions,
)
from tests.audits.audited import audited
from tests.audits.probed import set_up


def writer(constraint, image="app:1", target="/srv/uploads", **keys):
    placement = {"placement": {"constraints": [constraint]}}
    return {"image": image, "volumes": [f"data:{target}"], "deploy": placement, **keys}


@pytest.mark.parametrize(
    ("first", "second", "is_doubtful"),
    [
        ("node.hostname == w1", "node.hostname == w2", True),
        ("node.labels.app == true", "node.labels.cron == true", True),
        ("node.hostname == w1", "node.hostname == w1", False),
        ("node.labels.app == true", "node.labels.app == true", False),
    ],
)
def test_only_writers_on_different_nodes_get_an_assumption(tmp_path, first, second, is_doubtful):
    setup = set_up(tmp_path, {"app": writer(first), "cron": writer(second, command="cron")})
    assert len(list(list_separate_files_assumptions(setup))) == is_doubtful


def test_instances_of_one_program_get_an_assumption(tmp_path):
    setup = set_up(tmp_path, {name: writer(f"node.hostname == {name}") for name in ("w1", "w2")})
    (assumption,) = list_separate_files_assumptions(setup)
    assert "w1, w2 don't need each other's files" in assumption


def test_databases_need_a_volume_each(tmp_path):
    database = {"image": "postgres:16", "target": "/var/lib/postgresql/data"}
    services = {name: writer(f"node.hostname == {name}", **database) for name in ("w1", "w2")}
    setup = set_up(tmp_path, services)
    assert not list(list_separate_files_assumptions(setup))


@pytest.mark.slow
def test_the_suspicion_does_not_change_the_verdict(tmp_path):
    services = {
        "app": writer("node.hostname == w1"),
        "cron": writer("node.hostname == w2", command="cron"),
    }
    report = audited(tmp_path, services)
    assert report.decide_verdict() == "pass"
    assert any("don't need each other's files" in caveat for caveat in report.caveats)
