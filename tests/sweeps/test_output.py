"""A sweep prints one table of cells and expectations, and reports the same results as JUnit XML."""

from __future__ import annotations

from xml.etree import ElementTree

import pytest

import simswarm
from simswarm.check.invariant import Violation
from simswarm.cli.app import run
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.sweeps.checks import CheckResult
from simswarm.sweeps.job import expand_grid, run_job
from simswarm.sweeps.output import build_outcomes, format_table
from simswarm.sweeps.sweep import plan, summarise
from tests.paths import DATA

EACH_WORKER = DATA / "each-worker.yaml"
SMALL = {
    "simswarm": 1,
    "begin": "converged",
    "cluster": {"managers": 1, "workers": 1},
    "stack": {"services": {"web": {"image": "nginx", "deploy": {"replicas": 2}}}},
    "events": [{"at": "1s", "crash": "w1"}],
    "until": "5s",
}
AVAILABLE = {"availability": {"service": "web", "min": "50%"}}


def summarize(grid, seeds, list_checks):
    """Return the summaries of a made-up sweep, whose checks are a function of the seed."""
    cells = expand_grid(grid)
    rows = []
    for number in range(len(cells)):
        for seed in range(1, seeds + 1):
            checks = list_checks(seed)
            verdict = "pass" if all(check.verdict == "pass" for check in checks) else "fail"
            rows.append({"cell": number, "seed": seed, "verdict": verdict, "checks": checks})
    return summarise(cells, rows, ())


def sweep_once(*expectations, settings=None):
    planned = plan(load_scenario(SMALL | {"expect": list(expectations)}, settings), [1])
    job = next(planned.build_jobs(1))
    return summarise(planned.cells, run_job(job), ())


@pytest.mark.slow
def test_the_table_and_the_test_cases_say_what_the_loss_of_each_worker_costs(tmp_path, capsys):
    command = ["sweep", str(EACH_WORKER), "-j1", f"--out={tmp_path}", "--set=until=80s"]
    assert run(command) == 1
    printed = capsys.readouterr().out
    assert (
        "events.outage.crash  pass    converged            web available\n"
        "w1                   0 of 1  no: db 0/1, web 4/5  60% healthy\n"
        "w2                   0 of 1  no: web 4/5          60% healthy\n"
        "w3                   0 of 1  no: web 4/5          80% healthy\n"
    ) in printed
    assert "p90" not in printed
    assert printed.count("again  ") == 1

    assert run([*command, "--format=junit"]) == 1
    cases = ElementTree.fromstring(capsys.readouterr().out).iter("testcase")
    assert {case.get("name"): case.find("failure") is None for case in cases} == {
        f"{name} [events.outage.crash={worker}]": name == "web available"
        for worker in ("w1", "w2", "w3")
        for name in ("converged", "web available")
    }


def test_several_seeds_give_counts_quantiles_and_an_interval():
    def list_checks(seed):
        return [CheckResult("up", "pass" if seed < 8 else "fail", "late", seed, unit=" s")]

    summaries = summarize({}, 10, list_checks)
    assert format_table(summaries, 100)[1] == "7 of 10 (39.7..89.2%)  5 s (1..9), 3 runs failed"
    (outcome,) = build_outcomes(summaries, lambda *_: ())
    assert outcome.status == "failed"
    assert outcome.message == "seed 8: late\nfailed in 3 of 10 runs: seeds 8, 9, 10"


@pytest.mark.parametrize("width", [80, 100])
@pytest.mark.parametrize("seeds", [1, 10])
@pytest.mark.parametrize("cells", [1, 3, 12])
def test_eight_expectations_fit_the_width(cells, seeds, width):
    def list_checks(seed):
        return [
            CheckResult(f"web served after outage-{n}", "fail", "", 10 * n + seed, unit="% failed")
            for n in range(8)
        ]

    grid = {"stack.services.api.deploy.update_config.parallelism": range(cells), "env.A": ["b"]}
    lines = format_table(summarize(grid, seeds, list_checks), width)
    assert max(map(len, lines)) <= width
    assert "\n".join(lines).count("% failed") == 8 * cells


@pytest.mark.slow
def test_an_exceeded_limit_is_named_if_the_value_belongs_to_another_limit():
    limits = {"service": "web", "min": 0, "max_downtime": "1s"}
    on_worker = {"stack.services.web.deploy.placement.constraints": ["node.role == worker"]}
    summaries = sweep_once({"availability": limits}, settings=on_worker)
    assert format_table(summaries, 100)[1].startswith("0 of 1  no: another limit (downtime")


@pytest.mark.slow
def test_a_violated_invariant_is_a_failed_test_case(monkeypatch):
    finish = ScenarioRunner.finish

    def finish_with_violation(self):
        self.simulation.invariants[0].violations.append(Violation(0, "planted"))
        return finish(self)

    monkeypatch.setattr(ScenarioRunner, "finish", finish_with_violation)
    summaries = sweep_once(AVAILABLE)
    expectation, invariant = build_outcomes(summaries, lambda *_: ())
    assert (expectation.status, invariant.status) == ("passed", "failed")
    assert "planted" in invariant.message
    assert "invariant" in format_table(summaries, 100)[0]


@pytest.mark.parametrize("expectations", [[], [AVAILABLE]])
def test_a_bug_in_simswarm_is_no_passed_test_case(monkeypatch, expectations):
    monkeypatch.setattr("simswarm.sweeps.job.play", lambda *_: 1 / 0)
    (outcome,) = build_outcomes(sweep_once(*expectations), lambda *_: ())
    assert outcome.status == "undecided"
    assert "ZeroDivisionError" in outcome.message


@pytest.mark.slow
def test_a_printed_table_says_what_a_percentage_means():
    scenario = SMALL | {"expect": [AVAILABLE]}
    text = repr(simswarm.sweep(scenario, seeds=1, measure=["availability"]))
    assert "p99 50.00%  [lowest share of running tasks (%)]" in text
