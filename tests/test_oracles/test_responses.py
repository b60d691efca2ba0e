"""The checks of responses pass on the correct code, and each finds a planted bug."""

import pytest

from simswarm.swarm.agent.logs import LogPublisher
from simswarm.swarm.base.errors import (
    FailedPrecondition,
    InvalidSpec,
    NameConflict,
    NotFound,
    PermissionDenied,
)
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.ca.rotation import RotationPlan
from simswarm.swarm.manager.controlapi import (
    api,
    cluster,
    networks,
    secrets_configs,
    services,
    volumes,
)
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.wire import control
from tests.oracles import checks
from tests.oracles.responses.control import ResponsesAreCorrect
from tests.oracles.responses.logs import LogsAreComplete
from tests.oracles.runner import run_checked

SCENARIO = """\
simswarm: 1
name: answers
until: 3s
cluster: {managers: 1, workers: 1}
images: {"web:1": {pull: 100ms, start: 100ms}}
stack:
  services: {web: {image: "web:1", networks: [back], deploy: {replicas: 2}}}
  networks: {back: {}}
events:
  - {at: 100ms, docker: network create --driver overlay spare}
  - {at: 2000ms, docker: service logs web}
  - {at: 2100ms, docker: service ps web}
  - {at: 2200ms, docker: network rm spare}
  - {at: 2300ms, docker: network rm back}
  - {at: 2400ms, docker: service create --name web web:1}
  - {at: 2500ms, docker: service update --label-add a=b web}
  - {at: 2600ms, docker: service rollback web}
  - {at: 2700ms, docker: swarm join-token --rotate worker}
  - {at: 2750ms, docker: swarm ca --rotate --detach}
"""
CONFIG = """\
  networks: {back: {}}
  configs: {tuning: {file: tuning}}
  x-simswarm: {files: {config: {tuning: {base64: "eA=="}}}}
"""
ADD_CONFIG = "  - {at: 2800ms, docker: service update --config-add tuning web}\n"


def run_checks(monkeypatch, scenario=SCENARIO, commands_are_valid=True):
    chosen = ResponsesAreCorrect, LogsAreComplete
    monkeypatch.setattr(checks, "CHECKS", chosen)
    found = [
        invariant
        for invariant in run_checked(scenario, commands_are_valid=commands_are_valid).invariants
        if isinstance(invariant, chosen)
    ]
    assert [one.stopped for one in found] == ["", ""]
    return found


def test_the_correct_code_passes(monkeypatch):
    answers, logs = run_checks(monkeypatch)
    assert not answers.violations
    assert not logs.violations
    assert answers.checked > 10
    assert logs.checked == 2


def test_a_rollback_without_a_previous_spec_may_be_refused(monkeypatch):
    scenario = SCENARIO.replace("update --label-add a=b", "rollback")
    assert not run_checks(monkeypatch, scenario)[0].violations


def raising(error):
    def refuse(*_):
        raise error

    return refuse


def update_in_place_of_rollback(request, tx):
    return services.update_service(replace(request, rollback=False), tx)


BUGS = {
    "the request is valid": (services, "update_service", raising(InvalidSpec("no"))),
    "its preconditions hold": (
        services,
        "rollback_service",
        raising(FailedPrecondition("no spec")),
    ),
    "no other object has that name": (
        services,
        "create_service",
        raising(NameConflict("already exists")),
    ),
    "has ever used the object": (
        networks,
        "_check_network_unused",
        raising(FailedPrecondition("in use")),
    ),
    "back was removed while web uses it": (networks, "_check_network_unused", lambda *_: None),
    "'service rollback web' was accepted": (
        services,
        "rollback_service",
        update_in_place_of_rollback,
    ),
    "--rotate worker' was accepted": (cluster, "_rotate_tokens", lambda root_ca, *_: root_ca),
    "--detach' was accepted": (cluster, "plan_rotation", lambda root_ca, *_: RotationPlan(root_ca)),
    "returned a list that is missing": (api, "list_tasks", lambda *_: control.TaskList(())),
    "returned [] for web.": (LogPublisher, "on_container_output", lambda *_: None),
}


@pytest.mark.parametrize("message", BUGS)
@pytest.mark.slow
def test_a_planted_bug_is_found(monkeypatch, message):
    monkeypatch.setattr(*BUGS[message])
    [objection] = [check.violations[0] for check in run_checks(monkeypatch) if check.violations]
    assert message in objection.message


OPERATIONS = """\
simswarm: 1
until: 4s
cluster: {managers: 3, workers: 1, volume_plugins: {csi: {}}}
stack: {services: {web: {image: web, ports: ["80:80"]}}}
events:
  - {at: 2000ms, docker: node update --label-add a=b w1}
  - {at: 2100ms, docker: network create --driver overlay spare}
  - {at: 2200ms, docker: network rm spare}
  - {at: 2300ms, docker: swarm update --task-history-limit 2}
  - {at: 2400ms, docker: volume create --driver csi --type mount disk}
  - {at: 2500ms, docker: volume rm disk}
  - {at: 2600ms, docker: node demote m3}
  - {at: 2700ms, docker: node rm --force w1}
"""


@pytest.mark.parametrize(
    ("module", "function", "error", "command"),
    [
        (cluster, "update_node", FailedPrecondition, "node update"),
        (cluster, "update_node", FailedPrecondition, "node demote"),
        (cluster, "update_cluster", PermissionDenied, "swarm update"),
        (cluster, "remove_node", FailedPrecondition, "node rm"),
        (networks, "create_network", FailedPrecondition, "network create"),
        (networks, "remove_network", NotFound, "network rm"),
        (networks, "remove_network", NameConflict, "network rm"),
        (volumes, "remove_volume", FailedPrecondition, "volume rm"),
    ],
)
@pytest.mark.slow
def test_a_refusal_without_a_reason_is_found(monkeypatch, module, function, error, command):
    monkeypatch.setattr(module, function, raising(error("no")))
    messages = [
        violation.message for violation in run_checks(monkeypatch, OPERATIONS)[0].violations
    ]
    assert any(
        f"'{command}" in message
        and message.endswith("this error code doesn't apply to the request")
        for message in messages
    )


def test_a_wrong_leader_in_a_list_of_nodes_is_found(monkeypatch):
    def inverted(manager, original=Manager.manager_statuses):
        return tuple(replace(one, leader=not one.leader) for one in original(manager))

    scenario = OPERATIONS + "  - {at: 1s, docker: node ls}\n"
    assert not run_checks(monkeypatch, scenario)[0].violations
    monkeypatch.setattr(Manager, "manager_statuses", inverted)
    assert (
        "marks the wrong node as leader"
        in run_checks(monkeypatch, scenario)[0].violations[0].message
    )


def test_the_data_of_a_secret_in_a_response_is_found(monkeypatch):
    secret = CONFIG.replace("config", "secret").replace(
        'base64: "eA=="', f"sha256: '{'0' * 64}', size: 8"
    )
    scenario = SCENARIO.replace("  networks: {back: {}}\n", secret)
    scenario = scenario.replace("networks: [back],", "networks: [back], secrets: [tuning],")
    assert not run_checks(monkeypatch, scenario)[0].violations
    monkeypatch.setattr(secrets_configs, "without_secret_data", lambda item: item)
    assert "the data of a secret" in run_checks(monkeypatch, scenario)[0].violations[0].message


def test_refusals_with_a_reason_pass(monkeypatch):
    refused = ("node rm w1", "node rm --force m2", "network rm ingress", "node demote m2")
    scenario = OPERATIONS.partition("  - ")[0].replace("4s", "7s") + "  - {at: 1s, crash: m3}\n"
    scenario += "".join(f"  - {{at: 6s, docker: {command}}}\n" for command in refused)
    monkeypatch.setattr(checks, "CHECKS", (ResponsesAreCorrect,))
    done = run_checked(scenario, commands_are_valid=True)
    failed = [
        record.get("method")
        for record in done.trace
        if record.kind == "call" and record.get("error")
    ]
    assert sorted(failed) == sorted(refused)
    assert not [invariant.name for invariant in done.invariants if invariant.violations]


def test_a_scenario_may_have_malformed_commands_unless_it_says_otherwise(monkeypatch):
    malformed = SCENARIO + "  - {at: 2800ms, docker: service create --name no! web:1}\n"
    assert run_checks(monkeypatch, malformed)[0].violations
    assert not run_checks(monkeypatch, malformed, commands_are_valid=False)[0].violations


def test_a_config_that_a_service_has_already_may_be_refused(monkeypatch):
    twice = SCENARIO.replace("  networks: {back: {}}\n", CONFIG) + 2 * ADD_CONFIG
    twice = twice.replace("2800ms", "2780ms", 1)
    monkeypatch.setattr(checks, "CHECKS", (ResponsesAreCorrect,))
    done = run_checked(twice, commands_are_valid=True)
    assert any("conflicting target" in str(record.get("error", None)) for record in done.trace)
    assert not [invariant.name for invariant in done.invariants if invariant.violations]
