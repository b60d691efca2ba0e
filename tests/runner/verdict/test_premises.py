"""Expectations check what they rely on: a deployed stack, an event with an effect."""

from __future__ import annotations

import pytest

import simswarm

HEAD = """
simswarm: 1
cluster: {managers: 1, workers: 1, network: perfect}
images: {"web:1": {pull: 100ms, start: 100ms}}
"""
WEB = 'stack: {services: {web: {image: "web:1"}}}\n'
SECRETIVE = "{services: {api: {image: 'web:1', secrets: [pw]}}, secrets: {pw: {external: true}}}"
NETWORKED = (
    "{services: {api: {image: 'web:1', networks: [proxy]}}, networks: {proxy: {external: true}}}"
)
PROXY = 'network "proxy" is declared as external, but could not be found.'


def verdicts(text: str) -> dict[str, tuple[str, str]]:
    run = simswarm.run(HEAD + text)
    return {
        expectation["name"]: (expectation["verdict"], expectation["message"])
        for expectation in run.result["expectations"]
    }


def test_a_stack_that_is_never_deployed_fails_everything_about_it():
    found = verdicts("""
stack:
  services: {web: {image: "web:1", networks: [proxy]}}
  networks: {proxy: {external: true}}
until: 10s
expect:
  - {name: calm, converged: {within: 5s}}
  - {name: few, running: {service: web, at_most: 3}}
  - {name: free, never: "services.web.running > 3"}
  - {name: led, leader_elected: 5s}
  - {name: alone, never: "raft.members > 1"}
""")
    for name in ("calm", "few", "free"):
        verdict, message = found[name]
        assert verdict == "fail"
        assert message.startswith(f"the stack was not deployed: {PROXY}")
    assert (found["led"][0], found["alone"][0]) == ("pass", "pass")


def test_the_prerequisites_of_a_stack_may_be_created_first():
    found = verdicts("""
stack:
  services: {web: {image: "web:1", networks: [proxy]}}
  networks: {proxy: {external: true}}
events: [{at: 0s, docker: network create -d overlay proxy}]
expect: [converged: {within: 5s}]
""")
    assert found["converged"][0] == "pass"


def test_a_stack_may_use_what_the_one_before_it_creates():
    run = simswarm.run(
        HEAD
        + """
stack:
  infra:
    services: {db: {image: "web:1", networks: [d]}}
    networks: {d: {name: shared, driver: overlay}}
  app:
    services: {web: {image: "web:1", networks: [d]}}
    networks: {d: {name: shared, external: true}}
expect: [converged: {within: 5s}]
"""
    )
    calls = [
        (record.get("method"), record.get("error")) for record in run.trace if record.kind == "call"
    ]
    assert calls == [("stack deploy infra", None), ("stack deploy app", None)]
    assert run.result["verdict"] == "pass"


def test_a_swarm_has_not_converged_before_all_its_stacks_are_deployed():
    found = verdicts(f"""
stack:
  one: {{services: {{web: {{image: "web:1"}}}}}}
  two: {NETWORKED}
events: [{{id: late, at: 20s, docker: network create -d overlay proxy}}]
expect:
  - {{name: soon, converged: {{within: 10s}}}}
  - {{name: later, converged: {{after: late, within: 10s}}}}
""")
    assert (found["soon"][0], found["later"][0]) == ("fail", "pass")


@pytest.mark.parametrize(
    ("broken", "error"),
    [
        (NETWORKED, PROXY),
        ("{services: {api: {image: 'web:1', ports: ['80:80']}}}", "port '80' is already in use"),
    ],
)
def test_a_stack_that_is_not_deployed_leaves_the_others_alone(broken, error):
    found = verdicts(f"""
stack:
  one: {{services: {{web: {{image: "web:1", ports: ["80:80"]}}}}}}
  two: {broken}
  three: {{services: {{db: {{image: "web:1"}}}}}}
until: 10s
expect:
  - {{name: web, running: {{service: one_web, exactly: 1, within: 5s}}}}
  - {{name: api, running: {{service: two_api, exactly: 1, within: 5s}}}}
  - {{name: db, running: {{service: three_db, exactly: 1, within: 5s}}}}
""")
    assert (found["web"][0], found["api"][0], found["db"][0]) == ("pass", "fail", "pass")
    assert found["api"][1].startswith("the stack 'two' was not deployed: ")
    assert error in found["api"][1]


@pytest.mark.parametrize(
    "deploy",
    [
        f"deploy: {{shop: {SECRETIVE}}}",
        f"docker: {{command: stack deploy -c x.yml shop, stack: {SECRETIVE}}}",
    ],
)
def test_a_deploy_that_fails_midway_fails_the_expectations_of_its_stack(deploy):
    found = verdicts(
        WEB
        + f"""
events: [{{id: up, at: 10s, {deploy}}}]
until: 20s
expect:
  - {{name: all, converged: {{within: 5s}}}}
  - {{name: web, running: {{service: web, exactly: 1, after: up}}}}
  - {{name: api, running: {{service: shop_api, at_most: 1}}}}
  - {{name: kept, exposure: {{secret: pw, only: m1}}}}
"""
    )
    message = "the stack 'shop' was not deployed: service api: secret not found: pw"
    assert found["all"] == found["api"] == found["kept"] == ("fail", message)
    assert found["web"][0] == "pass"


def test_a_stack_that_is_deployed_at_the_second_try_is_deployed():
    found = verdicts(f"""
events:
  - {{at: 1s, deploy: {{shop: {NETWORKED}}}}}
  - {{at: 2s, docker: network create -d overlay proxy}}
  - {{id: again, at: 3s, deploy: {{shop: {NETWORKED}}}}}
expect: [converged: {{after: again, within: 10s}}]
""")
    assert found["converged"][0] == "pass"


def test_a_service_that_cannot_be_created_fails_its_expectations():
    found = verdicts(
        WEB
        + """
events: [{at: 1s, docker: "service create --secret pw --name api web:1"}]
until: 10s
expect:
  - {name: api, running: {service: api, at_most: 1}}
  - {name: others, converged: {within: 5s}}
"""
    )
    assert found["api"] == ("fail", "the service 'api' was not deployed: secret not found: pw")
    assert found["others"][0] == "pass"


def test_a_swarm_without_services_has_not_converged():
    expect = (
        "until: 10s\nexpect: [{name: calm, converged: {within: 5s}}, {name: late, converged: {}}]\n"
    )
    nothing = ("undecided", "there is no service that could converge")
    assert verdicts(expect) == {"calm": nothing, "late": nothing}
    # a service that comes later says nothing about the time before it
    create = "events: [{at: 7s, docker: service create --name api --replicas 0 web:1}]\n"
    assert verdicts(create + expect.replace("10s", "20s"))["calm"] == nothing


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        ("crash: running(web)", "crash: the target matches no node"),
        ("drain: running(web)", "drain: the target matches no node"),
        ("pause: w7", "there is no node w7"),
        ("restart: w1", "w1 is up: restart does nothing"),
        ("partition: [[all]]", "the partition has no effect: all nodes are in the same group"),
        ("link: {from: w7, to: m1, loss: 10%}", "there is no node w7"),
        ("clock: {target: w7, jump: 1h}", "there is no node w7"),
        ("disk: {target: w1, corrupt: 10%}", "w1 has no Raft log to corrupt"),
        (
            "container: {target: web.9, exit: 1}",
            "the container web.9 is not running: the event has no effect",
        ),
    ],
)
@pytest.mark.slow
def test_an_expectation_on_an_event_without_targets_is_undecided(event, reason):
    found = verdicts(
        WEB
        + f"""
events:
  - {{id: lost, at: 0s, {event}}}
  - {{id: later, after: lost + 1s, note: so long after}}
  - {{at: 11s, join: w7}}
until: 12s
expect:
  - {{name: after, converged: {{after: lost, within: 5s}}}}
  - {{name: during, running: {{service: web, at_least: 1, during: lost..end}}}}
  - {{name: noted, converged: {{after: later, within: 5s}}}}
  - {{name: free, converged: {{within: 5s}}}}
"""
    )
    undecided = ("undecided", f"event 'lost' had no effect: {reason}")
    assert found["after"] == found["during"] == undecided
    assert found["noted"] == ("undecided", undecided[1].replace("lost", "later"))
    assert found["free"][0] == "pass"


def test_an_event_that_hits_a_target_once_took_effect():
    found = verdicts(
        WEB
        + """
events: [{id: lost, every: {period: 5s, times: 2}, pause: running(web), for: 1s}]
expect: [converged: {after: lost, within: 20s}]
"""
    )
    assert found["converged"][0] == "pass"


def test_a_command_on_a_missing_object_has_no_effect():
    found = verdicts(
        WEB
        + """
events: [{id: up, at: 5s, docker: service update --image web:1 nope}]
until: 20s
expect:
  - {name: calm, converged: {after: up, within: 6s}}
  - {name: more, running: {service: web, exactly: 2, after: up, within: 6s}}
"""
    )
    nothing = (
        "undecided",
        "event 'up' had no effect: Error response from daemon: service nope not found",
    )
    assert found == {"calm": nothing, "more": nothing}


@pytest.mark.parametrize(
    ("event", "message"),
    [
        ("docker: service update --config-add nope --image web:2 web", "config not found: nope"),
        ("docker: service update --publish-add 80:80 --publish-add 80:81 web", "duplicate"),
        ("docker: --host w1 service update --image web:2 web", "This node is not a swarm manager"),
        ("rollback: web", "does not have a previous spec"),
        ("update: {service: web, reservations: {memory: 1k}}", "invalid memory value"),
        ("remove: w1", "is not down and can't be removed"),
    ],
)
def test_a_command_that_is_refused_did_nothing(event, message):
    found = verdicts(
        WEB
        + f"""
events: [{{id: asked, at: 5s, {event}}}]
expect: [converged: {{after: asked, within: 6s}}]
"""
    )
    verdict, said = found["converged"]
    assert verdict == "undecided"
    assert said.startswith("event 'asked' had no effect: ")
    assert message in said


def test_an_expected_refusal_does_not_make_the_run_undecided():
    found = verdicts(
        WEB
        + """
events: [{id: asked, at: 5s, docker: --host m1 node rm w1}]
expect:
  - {name: no, eventually: "nodes.m1.last_command.error.contains('not down')", after: asked}
  - {name: calm, converged: {after: asked, within: 6s}}
"""
    )
    assert (found["no"][0], found["calm"][0]) == ("pass", "pass")


def test_a_command_that_succeeded_once_took_effect():
    found = verdicts(
        WEB
        + """
events: [{id: made, every: {period: 2s, times: 2}, docker: network create -d overlay n}]
expect: [converged: {after: made, within: 6s}]
"""
    )
    assert found["converged"][0] == "pass"


def test_a_command_without_a_response_may_have_taken_effect():
    found = verdicts(
        WEB
        + """
events:
  - {at: 4s, pause: m1, for: 70s}
  - {id: asked, at: 5s, docker: --host m1 service update --force web}
until: 100s
expect: [{name: runs, running: {service: web, exactly: 1, after: asked, within: 90s}}]
"""
    )
    assert found["runs"][0] == "pass"


def test_a_run_whose_own_stack_is_never_deployed_fails_without_expectations():
    run = simswarm.run(f"{HEAD}stack: {NETWORKED}\nuntil: 3s")
    assert run.verdict == "fail"
    assert PROXY in run.result["expectations"][0]["message"]


def test_a_variable_may_name_an_existing_secret_also_in_the_locked_scenario():
    stack = SECRETIVE.replace("true", "true, name: $DB_SECRET")
    text = (
        f"{HEAD}stack: {stack}\nenv: {{DB_SECRET: pw2, DB_PW: hunter2, X: 'u:hunter2@tcp(db)/x'}}"
    )
    run = simswarm.run(text, set={"cluster.existing.secrets": ["pw2"]})
    assert run.verdict == "pass"
    assert "hunter2" not in run.lock()
    assert simswarm.run(run.lock()).digest == run.digest


def test_services_without_networks_reach_each_other():
    found = verdicts("""
stack: {services: {web: {image: "web:1"}, db: {image: "web:1"}}}
traffic: [{to: db, from: web, via: vip, rate: 5/s}]
until: 10s
expect: [availability: {service: db, failed_requests: 0, during: 5s..10s}]
""")
    assert [verdict for verdict, _ in found.values()] == ["pass"]
