"""The wording of totals, counts and labels in human-readable output."""

from __future__ import annotations

import re

import pytest

import simswarm
from simswarm.cli import show
from simswarm.cli.app import run
from simswarm.report.facts.history import RunHistory
from simswarm.report.plots.timeline import build_event_labels
from simswarm.scenario.assumptions import Assumption, format_assumption_report
from simswarm.scenario.loading.load import check

SMALL = "simswarm: 1\ncluster: {managers: 1, workers: 0}\nuntil: 2s\n"
HOLDS, FAILS = "at_end: time > 1", "at_end: time < 1"
OPEN = "{always: time > 1, during: 5s..9s}"


@pytest.mark.parametrize(
    ("expectations", "totals"),
    [
        ([], "PASS  no expectations were given    "),
        ([HOLDS], "PASS  1 of 1 expectation passed    "),
        ([HOLDS, FAILS], "FAIL  1 of 2 expectations failed    "),
        ([FAILS, OPEN], "FAIL  1 of 2 expectations failed, 1 undecided    "),
        ([HOLDS, OPEN], "UNDECIDED  1 of 2 expectations undecided    "),
    ],
)
def test_the_totals_say_what_decided_the_verdict(expectations, totals, monkeypatch):
    lines = []
    monkeypatch.setattr(show, "print_text", lambda text, style="": lines.append(text))
    show.print_verdicts(simswarm.run(f"{SMALL}expect: [{', '.join(expectations)}]"))
    assert lines[-1].startswith(f"  {totals}")


def test_the_totals_count_only_violated_and_stopped_invariants(capsys):
    run = simswarm.run(SMALL)
    run.invariants[0].violations.append("two leaders")
    run.invariants[1].stopped = run.invariants[2].stopped = "the checker crashed"
    show.print_conclusion(run)
    totals = "given; 1 invariant violated; 2 invariants not checked to the end    simulated"
    assert totals in capsys.readouterr().out


MANY_ASSUMPTIONS = [
    *(Assumption(f'images["{name}"].{key}', "2s") for name in "abc" for key in ("pull", "start")),
    Assumption("applications.web.calls", "[db]", "DB_HOST=db"),
    Assumption("cluster.workers", "7"),
    Assumption("cluster.node.memory", "8g"),
]


def test_many_assumptions_are_summarized_by_subject():
    assert format_assumption_report(MANY_ASSUMPTIONS, verbose=False) == [
        "assumed: start-up times, calls between services, cluster size, node size; "
        "-v shows the details"
    ]


def test_diff_and_plot_report_what_a_run_does_not_have(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    for name, extra in (("a", f"expect: [{OPEN}]"), ("b", "")):
        (tmp_path / f"{name}.yaml").write_text(SMALL + extra)
        run(["run", f"{name}.yaml", "-q"])
    capsys.readouterr()
    assert run(["diff", "--last"]) == 0
    output = capsys.readouterr().out
    assert "absent" in output
    assert "None" not in output
    assert run(["plot", "last", "--kind", "requests"]) == 2
    assert "this run has no requests; add `traffic`" in capsys.readouterr().err


def test_diff_shows_the_unit_of_each_measurement(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    for seconds in (0, 1):
        expect = f"expect: [{{name: late, eventually: time > {seconds}, within: 5s}}]"
        (tmp_path / "a.yaml").write_text(SMALL + expect)
        run(["run", "a.yaml", "-q", "--seed", str(seconds)])
    assert run(["diff", "--last"]) == 0
    assert re.search(r"late +pass [\d.]+ s -> pass [\d.]+ s\n", capsys.readouterr().out)


def test_a_misspelled_demo_gets_a_suggestion_first(capsys):
    assert run(["demo", "partiton"]) == 2
    assert "did you mean 'partition'? (unknown demo" in capsys.readouterr().err


def test_an_invalid_duration_is_quoted():
    with pytest.raises(simswarm.ScenarioError, match=r"such as 500ms, 30s.*found '30 secs'"):
        simswarm.run(SMALL + "expect: [{converged: {within: 30 secs}}]")


def test_the_package_example_uses_a_built_in_scenario():
    assert 'simswarm.run("leader-crash"' in simswarm.__doc__


@pytest.mark.parametrize(
    ("flags", "assumption"),
    [([], "assumed: start-up times,"), (["-v"], 'assumed images["x:1"].pull=2s')],
)
def test_a_report_ends_with_the_assumptions_and_the_verdict(
    flags, assumption, tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    text = "stack: {services: {web: {image: 'x:1'}}}\nexpect: [converged: {within: 20s}]"
    (tmp_path / "web.yaml").write_text(SMALL.replace("2s", "30s") + text)
    assert run(["run", "web.yaml", *flags]) == 0
    *assumptions, verdict = capsys.readouterr().out.rpartition("\n\n")[2].splitlines()
    assert assumptions[0].startswith(f"  {assumption}")
    assert all(line.startswith("  assumed") for line in assumptions)
    assert verdict.startswith("  PASS  1 of 1 expectation passed with 5 seeds    ")


def test_too_few_eligible_nodes_for_the_replicas_get_a_hint():
    deploy = "{replicas: 3, placement: {max_replicas_per_node: 1}}"
    text = f"{SMALL}stack: {{services: {{web: {{image: 'x:1', deploy: {deploy}}}}}}}"
    (problem,) = (one for one in check(text) if one.code == "W206")
    assert problem.message == "1 node may run 1 task of 'web', fewer than its 3 replicas"
    assert problem.hint == "raise max_replicas_per_node to 3, or let 3 nodes run the service"


def test_plots_name_an_event_by_its_id():
    event = "{id: release, at: 1s, deploy: {services: {web: {image: 'x:1'}}}}"
    records = simswarm.run(f"{SMALL}events: [{event}]").trace
    assert build_event_labels(records, RunHistory(records)) == [(1.0, "release: stack deploy")]


def test_invariants_that_stopped_for_the_same_reason_share_one_line(monkeypatch):
    events = "[{at: 1s, docker: swarm leave --force}, {at: 5s, docker: --host m1 swarm init}]"
    result = simswarm.run(f"{SMALL.replace('2s', '10s')}events: {events}")
    stopped = sum("stopped" in invariant for invariant in result.result["invariants"])
    line = f"{stopped} invariants: their checkers stopped (m1 has created a second swarm)"
    lines = []
    monkeypatch.setattr(show, "print_text", lambda text, style="": lines.append(text))
    show.print_checks(result)
    assert stopped > 10
    assert lines == [f"  UNDECIDED  {line}"]
    assert line in result.view()._repr_html_()
