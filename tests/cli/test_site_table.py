"""The table of sites and outages says which outage has cost which site how many seconds."""

from __future__ import annotations

import re

import pytest
import yaml

import simswarm
from simswarm.cli.app import run
from simswarm.report.site_table import format_site_table


def pinned(node, port):
    deploy = {"placement": {"constraints": [f"node.hostname == {node}"]}}
    return {"image": "web:1", "ports": [f"{port}:80"], "deploy": deploy}


def build(events, expect=(), sites=("shop", "blog")):
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": {"shop": pinned("w1", 80), "blog": pinned("w2", 81)}},
        "traffic": [{"name": to, "to": to, "rate": "2/s", "entry": "m1"} for to in sites],
        "events": events,
        "expect": list(expect),
    }


def limit(flow, during, **keys):
    return {"availability": {"flow": flow, "failed_requests": 12, "during": during, **keys}}


TWO_CRASHES = [
    {"id": "first", "at": "5s", "crash": "w1"},
    {"at": "25s", "restart": "w1"},
    {"id": "second", "at": "90s", "crash": "w2", "for": "20s"},
]


def test_the_table_has_every_failed_request_in_the_column_of_its_outage():
    result = simswarm.run(build(TWO_CRASHES, [limit("blog", "second")])).result
    first, second = result["turns"]
    shop, blog = (flow["failed"] / 2 for flow in result["traffic"])
    assert (first["nodes"], second["nodes"]) == (["w1"], ["w2"])
    assert first["at"] <= first["flows"]["shop"].pop("failed_at") < 25
    assert second["at"] <= second["flows"]["blog"].pop("failed_at") < 110
    for turn, site, lost, verdict in (first, "shop", shop, None), (second, "blog", blog, "fail"):
        loss = turn["flows"][site]
        assert (loss["lost"], loss["accepted"], loss["verdict"]) == (lost, 0, verdict)
        assert loss["cause"] == {"kind": "down", "service": site, "text": f"{site} is down"}
    assert min(shop, blog) > 20


@pytest.mark.parametrize(
    "scenario", [build(TWO_CRASHES[:2]), build(TWO_CRASHES, sites=["shop"])], ids=["outage", "flow"]
)
def test_one_outage_or_one_flow_needs_no_table(scenario):
    assert "turns" not in simswarm.run(scenario).result


def test_a_failure_is_accepted_only_if_every_limit_accepts_it():
    lenient = limit("blog", "second", unless_down=["blog"]) | {"name": "lenient"}
    for expect, kind in ([lenient], "accepted"), ([lenient, limit("blog", "second")], "lost"):
        loss = simswarm.run(build(TWO_CRASHES, expect)).result["turns"][1]["flows"]["blog"]
        assert loss[kind] == loss["lost"] + loss["accepted"] > 20


def test_a_failed_row_leaves_the_details_to_the_table_unless_verbose(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    event = {"id": "outage", "at": "5s", "crash": "each(workers)", "for": "20s"}
    expect = [limit("shop", "outage", unless_down=["shop"]), limit("blog", "outage")]
    (tmp_path / "s.yaml").write_text(yaml.safe_dump(build([event], expect)))
    assert run(["run", "s.yaml", "--seed", "1"]) == 1
    lines = [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]
    start = lines.index("seconds lost without w1 w2")
    assert lines[start + 1].startswith("shop (")
    assert lines[start + 2].startswith("blog - ")
    assert lines[start + 2].endswith("!")
    assert not any("outages failed" in line for line in lines)
    run(["run", "s.yaml", "--seed", "1", "-v"])
    assert "1 of 2 outages failed" in capsys.readouterr().out


def test_a_site_that_was_down_already_blames_the_outage_that_began_it(
    tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    event = {"id": "outage", "at": "5s", "crash": "each(workers)", "for": "20s"}
    scenario = build([event], [limit("shop", "outage")], sites=["shop"])
    scenario["stack"]["services"]["shop"]["deploy"]["restart_policy"] = {"condition": "none"}
    (tmp_path / "s.yaml").write_text(yaml.safe_dump(scenario))
    assert run(["run", "s.yaml", "--seed", "1"]) == 1
    lines = [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()]
    assert "shop for good! still down!" in lines
    assert any(re.match(r"FAIL shop.* without w1: ", line) for line in lines)


def test_the_screen_has_the_host_names_that_the_constraints_use(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    stack = {"services": {"shop": pinned("alpha", 80), "blog": pinned("beta", 81)}}
    (tmp_path / "stack.yml").write_text(yaml.safe_dump(stack))
    assert run(["init", "stack.yml"]) == 0
    run(["run", "scenario.yaml", "--seed", "1"])
    screen = capsys.readouterr().out
    assert re.search(r"seconds lost without +(alpha +beta|beta +alpha)\n", screen)
    assert not re.search(r"\bw[12]\b", screen)


def make_turn(node, lost):
    loss = {"lost": lost, "accepted": 0, "verdict": "fail" if lost > 12 else "pass"}
    return {
        "event": "e",
        "action": "crash",
        "nodes": [node],
        "at": 0,
        "flows": {"a": loss},
        "services": {},
    }


def test_of_many_outages_the_short_table_has_the_worst_and_fits_the_width():
    turns = [make_turn(f"w{n}", lost=n) for n in range(30)]
    short = list(format_site_table(turns, 50, str, is_complete=False))
    assert short[-1] == "! is over the limit; -v shows 18 milder outages"
    assert re.findall(r"w\d+", " ".join(short)) == [f"w{n}" for n in range(18, 30)]
    complete = list(format_site_table(turns, 50, str, is_complete=True))
    assert sum(line.count("!") for line in complete[:-1]) == 17
    assert max(map(len, complete)) <= 50
