"""`simswarm view`, and the views of `Run` and `Cluster` in Python."""

from __future__ import annotations

import html
import json
import re
import shlex
import webbrowser
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.swarm.base.errors import InvalidSpec, NotFound

TINY = """\
simswarm: 1
name: tiny
cluster: {managers: 2, workers: 0}
until: 6s
stack: {services: {web: {image: "web:1"}}}
expect: [{name: at once, running: {service: web, exactly: 1, within: 1s}}]
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("tiny.yaml").write_text(TINY)


def view(line):
    assert run(["view", *line.split(), "--out", "page.html"]) == 0
    text = Path("page.html").read_text("utf-8")
    return text, json.loads(re.search(r'id="data">(.*?)</script>', text)[1])


def test_a_failed_run_opens_at_the_line_of_its_failure():
    Path("late.yaml").write_text(
        TINY.partition("expect:")[0]
        + "events: [{id: more, at: 1s, scale: {web: 2}}]\n"
        + "expect: [{name: soon, converged: {after: more, within: 500ms}}]"
    )
    _, data = view("late.yaml")
    told = [t for t, text, *_ in data["runs"][0]["story"] if "'soon' fails" in text]
    assert told == [data["opening"]] == [1500]


@pytest.mark.slow
def test_a_window_opens_at_its_start_unless_a_time_is_given():
    for window in ("0s..500ms", "0s..3s"):  # The run fails at 1 s.
        _, data = view(f"tiny.yaml --raft --between {window}")
        assert data["opening"] == data["first"]
    _, data = view("tiny.yaml --raft --between 0s..3s --at 2s")
    assert data["opening"] > data["first"]


def test_a_page_starts_with_the_verdict_and_a_command_that_repeats_the_run():
    text, data = view("tiny.yaml --seed 4 --set cluster.workers=1")
    assert re.search("FAIL</b> at once.*Repeat.*Not modelled", text)
    assert data["opening"] == 1000
    command = html.unescape(re.search("<dd>simswarm (.*?)</dd>", text)[1])
    assert run(shlex.split(command)) == 1
    assert view("last")[0] == text


def test_a_bundle_gives_the_same_page_as_its_run(outage):
    outage.save("outage.swrun")
    assert view("outage.swrun --at 25s")[0] == outage.view(at="25s").html
    assert view("outage.swrun --raft")[0] == outage.view(raft=True).html


@pytest.mark.parametrize("display", ["", ":0"])
def test_the_page_lies_beside_the_bundle_and_opens_on_a_display(display, monkeypatch, capsys):
    opened = []
    monkeypatch.setattr(webbrowser, "open", opened.append)
    for name, value in {"DISPLAY": display, "WAYLAND_DISPLAY": "", "SSH_CONNECTION": "x"}.items():
        monkeypatch.setenv(name, value)
    assert run(["view", "tiny.yaml"]) == 0
    page = Path(capsys.readouterr().out.strip())
    assert page.with_suffix(".swrun").exists()
    assert opened == ([page.resolve(strict=True).as_uri()] if display else [])


def test_a_bundle_without_messages_is_run_again_if_that_gives_the_same_run(capsys):
    done = simswarm.run(TINY)
    with pytest.raises(InvalidSpec, match="x-trace"):
        done.view(raft=True)
    done.save("tiny.swrun")
    _, data = view("tiny.swrun --raft --between 2s..4s")
    assert {int(step["t"]) for step in data["steps"]} == {2, 3}
    assert [state["role"] for state in data["initial"]] == ["leader", "follower"]
    done.result["trace_digest"] = "sha256:0"
    done.save("tiny.swrun")
    assert run(["view", "tiny.swrun", "--raft"]) == 2
    assert "runs differently in this version" in capsys.readouterr().err


@pytest.mark.slow
def test_a_counterexample_opens_at_the_step_that_violated_the_invariant(capsys):
    assert run(["hunt", "--mutant", "e05", "-j", "1", "--out", ".", "--format", "json"]) == 1
    found = json.loads(capsys.readouterr().out)
    text, data = view(found["file"])
    assert found["invariant"] in text
    step = data["steps"][data["opening"] - data["first"]]
    assert step["t"] == simswarm.run(found["file"]).result["simulated_seconds"]
    assert step["node"]


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("tiny.yaml --at 7s", "the run ends at 6 s"),
        ("tiny.yaml --between 1s..2s", "add --raft"),
        ("tiny.yaml --raft --between 2s", "expected two times"),
        ("tiny.yaml --raft --between 2s..1s", "did you mean 1s..2s"),
        ("tiny.yaml --raft --between 8s..9s", "no step between 8 s and 9 s"),
        ("tiny.yaml tiny.yaml --raft", "shows a single run"),
        ("tiny.yaml --out tiny.yaml", "such as run.html"),
        ("leader-crsh", "did you mean 'leader-crash'?"),
        ("none.swrun", "no such file"),
        ("none.swrun --seed 2", "not to a saved bundle"),
    ],
)
@pytest.mark.slow
def test_bad_usage_is_explained(line, error, capsys):
    assert run(["view", *line.split()]) == 2
    assert error in " ".join(capsys.readouterr().err.split())


def test_a_run_describes_itself(outage):
    assert repr(outage) == "<Run outage, seed 1: pass after 85 s, 1 of 1 expectation passed>"
    assert re.search("PASS.*new leader.*unassigned.*no suitable node", outage._repr_html_())
    with pytest.raises(InvalidSpec, match="available plots: tasks, roles"):
        outage.plot("role")


def test_a_cluster_describes_itself():
    swarm = simswarm.Cluster(managers=1, workers=2)
    swarm.docker("service create --name web web:1")
    swarm.advance(until="9s")
    assert repr(swarm) == "<Cluster at 9.0 s: 1 manager, 2 workers, leader m1, web 1/1>"
    swarm.crash("m1")
    assert re.search("no leader.*not running.*web.1", swarm._repr_html_())
    assert "m1 loses power" in swarm.view().html
    assert "9.0 s: crash m1" in swarm.plot().figure.get_supxlabel()


def test_an_unknown_node_is_refused_with_the_nearest_name():
    swarm = simswarm.Cluster(managers=1, workers=1)
    before = swarm.trace
    for call in (swarm.crash, swarm.restart, swarm.drain, swarm.heal, swarm.partition):
        with pytest.raises(NotFound, match="no node 'w9'; did you mean 'w1'"):
            call(["m1", "w9"])
    with pytest.raises(NotFound, match="did you mean 'leader'"):
        swarm.pause("leder")
    with pytest.raises(ValueError, match="expected 'converged'"):
        swarm.advance(until="convergd")
    assert swarm.trace == before


def test_the_package_lists_only_names_for_users():
    assert {"lab", "run", "Cluster"} <= set(dir(simswarm))
    assert not {"Any", "TYPE_CHECKING", "runner"} & set(dir(simswarm))
    assert all(getattr(simswarm, name) for name in dir(simswarm))
