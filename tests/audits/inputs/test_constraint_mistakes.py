"""Placement constraints that no node of any swarm can satisfy."""

import pytest

from simswarm.audits.inputs.constraint_mistakes import find_constraint_mistake
from tests.audits.audited import subject_of


def find_mistake(folder, constraints):
    service = {"image": "web:1", "deploy": {"placement": {"constraints": constraints}}}
    (spec,) = subject_of(folder, {"web": service}).scenario.services
    return find_constraint_mistake(spec)


@pytest.mark.parametrize(
    ("constraints", "hint"),
    [
        (["node.label.db == true"], "did you mean 'node.labels.db'?"),
        (["engine.label.db != true"], "did you mean 'engine.labels.db'?"),
        (["node.role == managers"], "did you mean 'manager'?"),
        (["node.role == manager", "node.role == worker"], "both"),
        (["node.labels.a != b", "node.labels.a == b"], "both"),
    ],
)
def test_an_impossible_constraint_is_explained(tmp_path, constraints, hint):
    assert hint in find_mistake(tmp_path, constraints).explanation


def test_constraints_that_some_node_could_satisfy_are_no_mistake(tmp_path):
    roles = ["node.role == Manager", "node.role==manager", "node.role != worker", "node.role != x"]
    assert find_mistake(tmp_path, [*roles, "node.labels.a == b", "node.labels.c == d"]) is None
