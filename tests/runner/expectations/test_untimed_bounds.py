"""A `running` or `spread` without a time holds throughout the run, except for the first deploy."""

import pytest

import simswarm

BEGIN = "begin: converged"
CUT_OFF = "{at: 10s, partition: [[w1]], for: 40s}"
CREATE = "{at: 5s, docker: service create --name api --replicas 2 api:1}"


def check(expectation: str, *events: str, begin: str = "", deploy: str = "replicas: 3"):
    run = simswarm.run(f"""simswarm: 1
{begin}
cluster: {{managers: 1, workers: 2}}
stack: {{services: {{web: {{image: 'web:1', deploy: {{{deploy}}}}}}}}}
events: [{", ".join(events)}]
expect: [{expectation}]
""")
    (result,) = run.expectations
    return result


def scale(at: str, replicas: int) -> str:
    return f"{{at: {at}, docker: service scale --detach web={replicas}}}"


@pytest.mark.parametrize("begin", ["", BEGIN])
@pytest.mark.parametrize(("timing", "verdict"), [("", "fail"), (", during: end", "pass")])
@pytest.mark.slow
def test_a_task_that_runs_twice_for_a_while_exceeds_an_upper_bound(begin, timing, verdict):
    running = f"running: {{service: web, at_most: 3, seen_by: engines{timing}}}"
    assert check(running, CUT_OFF, begin=begin).verdict == verdict


@pytest.mark.parametrize("begin", ["", BEGIN])
@pytest.mark.parametrize("bound", ["at_least: 3", "exactly: 3", "at_least: 2, at_most: 3"])
@pytest.mark.slow
def test_a_lower_bound_holds_from_the_end_of_the_first_deploy(begin, bound):
    running = f"running: {{service: web, {bound}}}"
    assert check(running, begin=begin).verdict == "pass"
    result = check(running, scale("10s", 1), scale("20s", 3), begin=begin)
    assert (result.verdict, result.measured) == ("fail", 1)


def test_a_pass_says_when_the_lower_bound_started():
    running = "running: {service: web, at_least: 3}"
    assert check(running).message.startswith("3 after the first deploy at ")
    assert check(running, begin=BEGIN).message == "3 (at least 3, margin 0)"


def test_a_lower_bound_that_is_never_met_fails():
    result = check("running: {service: web, at_least: 4}", scale("10s", 1))
    assert (result.verdict, result.measured) == ("fail", 3)
    assert result.message == "never more than 3 (at least 4, margin -1)"


def test_the_first_deploy_may_not_exceed_an_exact_count():
    result = check("running: {service: web, exactly: 2}", scale("10s", 2))
    assert (result.verdict, result.measured) == ("fail", 3)


@pytest.mark.parametrize(("begin", "verdict"), [("", "pass"), (BEGIN, "fail")])
def test_with_begin_a_lower_bound_starts_at_time_0(begin, verdict):
    running = "running: {service: web, at_least: 4}"
    assert check(running, scale("10s", 4), begin=begin).verdict == verdict


@pytest.mark.parametrize("begin", ["", BEGIN])
@pytest.mark.parametrize(
    "expectation", ["running: {service: api, exactly: 2}", "spread: {service: api, by: node}"]
)
def test_a_service_that_an_event_creates_has_its_own_first_deploy(begin, expectation):
    assert check(expectation, CREATE, begin=begin).verdict == "pass"


def test_an_explicit_window_includes_the_first_deploy():
    assert check("running: {service: web, at_least: 1, during: 0s..end}").verdict == "fail"


@pytest.mark.parametrize("begin", ["", BEGIN])
def test_a_spread_holds_from_when_all_replicas_run(begin):
    spread = "spread: {service: web, by: node, max_difference: 0%s}"
    uneven = scale("10s", 4), scale("20s", 6)
    assert check(spread % "", begin=begin).verdict == "pass"
    assert check(spread % "", *uneven, begin=begin).verdict == "fail"
    assert check(spread % ", during: end", *uneven, begin=begin).verdict == "pass"


def test_a_spread_is_undecided_if_the_service_never_has_all_its_replicas():
    deploy = "replicas: 4, placement: {max_replicas_per_node: 1}"
    result = check("spread: {service: web, by: node}", deploy=deploy)
    assert (result.verdict, result.message) == ("undecided", "web never had all its replicas")
