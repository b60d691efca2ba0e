"""A service that reads the local data of a pinned service has to run on the same node."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.probes import list_probes
from simswarm.audits.checks.readers import describe_doubtful_readers
from tests.audits.probed import TWO_NODES, run_experiments, set_up

ON_W1 = "node.hostname == w1"


def services(writer: list[str], reader: list[str], **deploy) -> dict:
    return {
        "db": {
            "image": "mariadb:11",
            "volumes": ["data:/var/lib/mysql"],
            "deploy": {"placement": {"constraints": writer}},
        },
        "copier": {
            "image": "copier:1",
            "volumes": ["data:/source:ro"],
            "deploy": {"placement": {"constraints": reader}, **deploy},
        },
    }


@pytest.mark.slow
@pytest.mark.parametrize("constraints", [[], ["node.hostname == m1"]])
def test_a_reader_that_can_run_on_another_node_is_a_data_finding(tmp_path, constraints):
    setup = set_up(tmp_path, services([ON_W1], constraints), cluster=TWO_NODES)
    (finding,) = run_experiments(setup, list_probes(setup))
    assert (finding.key, finding.severity) == (("data-left-behind", "copier"), "data")


@pytest.mark.parametrize(
    "stack",
    [
        services([ON_W1], [ON_W1]),
        services(["node.labels.db == true"], ["node.labels.db==true"]),
        services([ON_W1], [], mode="global"),
    ],
)
def test_a_reader_that_always_runs_beside_the_writer_passes(tmp_path, stack):
    setup = set_up(tmp_path, stack)
    assert not list_probes(setup)
    assert not list(describe_doubtful_readers(setup))


def test_different_labels_on_an_assumed_cluster_are_not_checked(tmp_path):
    setup = set_up(tmp_path, services(["node.labels.db == true"], ["node.labels.copier == true"]))
    (line,) = describe_doubtful_readers(setup)
    assert line.startswith("whether copier runs on the node with the volume data of db")
    assert not list_probes(setup)
