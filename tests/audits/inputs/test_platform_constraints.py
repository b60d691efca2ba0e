"""A constraint on the platform never counts as a pin to one node."""

import pytest

from simswarm.audits.inputs.constraint_mistakes import find_constraint_mistake
from simswarm.audits.services.profiles import build_profiles
from tests.audits.audited import subject_of


def list_profiles(folder, *constraint_lists):
    services = {
        f"db{index}": {
            "image": "postgres:16",
            "volumes": ["data:/var/lib/postgresql/data"],
            "deploy": {"placement": {"constraints": constraints}},
        }
        for index, constraints in enumerate(constraint_lists)
    }
    return list(build_profiles(subject_of(folder, services)).values())


@pytest.mark.parametrize(
    ("rule", "hint"),
    [("os == linx", "'linux'"), ("arch == amd46", "x86_64"), ("arch == arm64", "write aarch64")],
)
def test_no_node_is_invented_for_a_platform_that_none_reports(tmp_path, rule, hint):
    (profile,) = list_profiles(tmp_path, [f"node.platform.{rule}"])
    assert not profile.nodes
    assert hint in find_constraint_mistake(profile.spec).explanation


@pytest.mark.parametrize(
    "rule", ["arch == aarch64", "os == Windows", "os == freebsd", "arch == i386", "os != linx"]
)
def test_a_valid_platform_is_on_several_nodes(tmp_path, rule):
    (profile,) = list_profiles(tmp_path, [f"node.platform.{rule}"])
    assert len(profile.nodes) > 1
    assert find_constraint_mistake(profile.spec) is None


@pytest.mark.parametrize("role", ["worker", "manager"])
def test_competing_platforms_get_several_nodes_each(tmp_path, role):
    rules = [[f"node.role == {role}", f"node.platform.os == {os}"] for os in ("linux", "windows")]
    assert all(len(profile.nodes) > 1 for profile in list_profiles(tmp_path, *rules))
