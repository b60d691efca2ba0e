"""A skipped service leaves no reference behind, by whatever name the user refers to it."""

import pytest

from simswarm.audits.auditor import Auditor
from simswarm.audits.results import prepare_results
from tests.audits.audited import InProcess, run_only, subject_of

WEB = {"image": "web:1"}
STOPPED = WEB | {"deploy": {"replicas": 0}, "networks": {"default": {"aliases": ["spare"]}}}
SERVICES = {"a": WEB, "b": WEB, "c": STOPPED}
CLUSTER = {"managers": 1, "workers": 1}


@pytest.mark.parametrize("name", ["c", "spare", "tasks.c"])
def test_calls_and_needs_lose_a_skipped_service(tmp_path, name):
    calls = [name, {"any_of": [name]}, {"any_of": ["b", name]}]
    applications = {"a": {"calls": calls, "needs": {name: "exit", "b": "exit"}}}
    audit_input = subject_of(tmp_path, SERVICES, cluster=CLUSTER, applications=applications)
    application = prepare_results(audit_input).setup.audit_input.scenario.applications["a"]
    assert [call.names for call in application.calls] == [("b",)]
    assert list(application.needs) == ["b"]


def test_a_flow_to_the_alias_of_a_skipped_service_is_removed(tmp_path):
    traffic = [{"to": name, "from": "a", "via": "vip", "rate": "1/s"} for name in ("spare", "b")]
    audit_input = subject_of(tmp_path, SERVICES, cluster=CLUSTER, traffic=traffic)
    assert [flow["to"] for flow in audit_input.without_services(["c"]).data["traffic"]] == ["b"]


@pytest.mark.parametrize(
    ("members", "remaining", "is_checked"),
    [(["a", "b", "spare"], ("a", "b"), True), (["c"], ("a",), False)],
)
def test_a_quorum_without_a_skipped_member_is_checked_if_its_majority_stays_the_same(
    tmp_path, members, remaining, is_checked
):
    applications = {"a": {"state": {"quorum": members}}}
    audit_input = subject_of(tmp_path, SERVICES, cluster=CLUSTER, applications=applications)
    results = prepare_results(audit_input)
    assert results.setup.profiles["a"].quorum == remaining
    assert any("quorum" in line for line in results.unchecked) != is_checked


@pytest.mark.slow
@run_only()
def test_a_quorum_member_that_never_starts_is_a_finding(tmp_path):
    unplaced = WEB | {"deploy": {"placement": {"constraints": ["node.labels.zone == none"]}}}
    applications = {"a": {"state": {"quorum": ["a", "b", "c"]}}}
    services = SERVICES | {"c": unplaced}
    audit_input = subject_of(tmp_path, services, cluster=CLUSTER, applications=applications)
    findings = Auditor(InProcess()).audit(audit_input).findings
    assert ("never-starts", "c") in [finding.key for finding in findings]
