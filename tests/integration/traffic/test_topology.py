"""Messages follow routes through racks and switches, which faults can take as their targets."""

from __future__ import annotations

import subprocess
import sys

import pytest

import simswarm
from simswarm.cli.app import run as cli
from simswarm.report.facts.links import FaultyLinks
from simswarm.report.plots.figure import read_csv
from simswarm.report.story.story import Story
from simswarm.runner.faults.budget import keeps_quorum
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import check, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario

RACKS = "racks: {r1: [m1, w1], r2: [m2], r3: [m3]}"
TO_CORE = "{from: core, to: [r1, r2, r3], latency: 1ms, bandwidth: 8mbit}"
STAR = f"{RACKS}, switches: core, links: [{TO_CORE}]"
TO_SPARE = "{from: spare, to: [r1, r2, r3], latency: 5ms}"
DOUBLE = f"{RACKS}, switches: [core, spare], links: [{TO_CORE}, {TO_SPARE}]"
CHAIN = f"{RACKS}, links: [{{from: r2, to: [r1, r3], latency: 1ms}}]"
CABLED = "switches: [a, b], links: [{from: a, to: [m1, w1, b]}, {from: b, to: [m2, m3, w1]}]"


def scenario(topology: str, *actions: str, more: str = "") -> str:
    events = ", ".join(f"{{at: 1s, {action}}}" for action in actions)
    cluster = f"workers: 1, network: perfect, {more} topology: {{{topology}}}"
    return f"simswarm: 1\nname: racks\ncluster: {{{cluster}}}\nevents: [{events}]\nuntil: 3s\n"


def latencies(text: str) -> list[int | None]:
    """Return the milliseconds from m1 to w1, m2 and m3 at the end; None where nothing passes."""
    runner = ScenarioRunner(load_scenario(text, runnable=True))
    runner.run()
    links = [runner.world.overlay_link("m1", node) for node in ("w1", "m2", "m3")]
    return [None if link.cut else link.delay() // 1_000_000 for link in links]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "actions", "expected"),
    [
        (STAR, [], [0, 2, 2]),
        (STAR, ["crash: core"], [0, None, None]),
        (STAR, ["crash: core, for: 1s"], [0, 2, 2]),
        (STAR, ["crash: core", "restart: core"], [0, 2, 2]),
        (STAR, ["crash: core", "heal: all"], [0, None, None]),
        (STAR, ["partition: core"], [0, None, None]),
        (STAR, ["partition: core", "heal: core"], [0, 2, 2]),
        (STAR, ["partition: core", "heal: [[core]]"], [0, 2, 2]),
        (STAR, ["partition: [r1, r2]"], [0, 2, None]),
        (STAR, ["link: {from: core, latency: 10ms}"], [0, 22, 22]),
        (STAR, ["link: {from: r1, latency: 10ms}"], [0, 12, 12]),
        (STAR, ["link: {from: r1, to: r3, latency: 10ms}"], [0, 2, 12]),
        (DOUBLE, ["crash: core"], [0, 10, 10]),
        (DOUBLE, ["link: {from: r2, to: core, loss: 100%}"], [0, 10, 2]),
        (DOUBLE, ["link: {from: r2, to: core, loss: 100%}, for: 1s"], [0, 2, 2]),
        (DOUBLE, ["link: {from: r2, to: core, loss: 100%, only: overlay}"], [0, None, 2]),
        (DOUBLE, ["link: {from: core, to: r2, loss: 100%, oneway: true}"], [0, None, 2]),
        (CHAIN, ["crash: m2"], [0, 1, 2]),
        (CHAIN, ["crash: r2"], [0, None, None]),
        (CHAIN, ["crash: r2", "restart: m2"], [0, 1, 2]),
        (CABLED, ["link: {from: a, to: b, loss: 100%}"], [0, None, None]),
        (CABLED, ["crash: a"], [None, None, None]),
        (RACKS, ["link: {from: r1, to: r2, loss: 100%}"], [0, None, 0]),
    ],
)
def test_messages_take_the_fastest_route_that_works(topology, actions, expected):
    assert latencies(scenario(topology, *actions)) == expected


def test_zones_are_racks():
    links = "links: [{from: b, to: [a, c], latency: 3ms}]"
    assert latencies(scenario(links, more="zones: [a, b, c],")) == [0, 3, 6]
    swarm = simswarm.Cluster(zones=["a", "b", "c"])
    swarm.crash("b")
    assert [record.node for record in swarm.trace.records("process.crash")] == ["m2", "w2"]


@pytest.mark.parametrize(("topology", "leader"), [(STAR, False), (DOUBLE, True)])
def test_the_leader_survives_a_switch_only_with_a_second_one(topology, leader):
    run = simswarm.run(scenario(topology, "crash: core"), until="40s")
    assert bool(run.result["raft"]["leader"]) == leader
    assert run.verdict == "pass"


def test_story_and_page_say_which_nodes_a_switch_separates():
    run = simswarm.run(scenario(STAR, "crash: core"))
    assert [line.text for line in Story().tell(run.trace)][1:] == [
        "the switch core loses power",
        "no route remains between these groups: m1 w1 | m2 | m3",
        "no leader from here on (m1 has no quorum): nothing can be scheduled",
    ]
    links = FaultyLinks()
    links.on_record(next(record for record in run.trace if record.kind == "network.routes"))
    assert links.describe("m1") == "can't reach m2, m3"


def test_requests_feel_the_latency_and_bandwidth_of_their_route():
    web = (
        "image: 'web:1', ports: ['80:80'], deploy: {placement: {constraints: [node.hostname==m2]}}"
    )
    text = scenario(STAR) + f"stack: {{services: {{web: {{{web}}}}}}}\n"
    run = simswarm.run(text + "traffic: [{to: web, rate: 5/s, entry: r1, size: 50000b}]", until=6)
    round_trips, takes, transfer = 2 * 2 * 0.0021, 0.01, 0.05
    assert run.result["traffic"][0]["latency"]["p50"] == pytest.approx(
        round_trips + takes + transfer
    )


def test_a_fault_on_a_link_that_does_not_exist_says_so():
    run = simswarm.run(scenario(DOUBLE, "link: {from: core, to: spare, loss: 1%}"))
    assert run.result["warnings"] == ["line 4: there is no link from core to spare"]


def test_random_faults_allow_for_those_of_racks_and_switches():
    assert keeps_quorum(load_scenario(scenario(RACKS, "crash: r1")))
    assert not keeps_quorum(load_scenario(scenario(RACKS, "crash: [r1, r2]")))
    assert not keeps_quorum(load_scenario(scenario(STAR, "crash: core")))


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        (scenario(DOUBLE, "crash: core", "drain: r1"), []),
        (scenario(STAR), ["switch core"]),
        (scenario(CHAIN), ["rack r2"]),
        (scenario(CABLED), ["switch b"]),
        ("simswarm: 1\ncluster: {zones: [a, b]}\n", ["zone a"]),
        ("simswarm: 1\ncluster: {zones: [a, b, c]}\n", []),
        (
            scenario("links: [{from: a, to: b}]", more="managers: 4, zones: [a, b],"),
            ["zone a", "zone b", "link between a and b"],
        ),
    ],
)
def test_check_names_single_points_of_failure(text, parts):
    assert sorted(problem.message for problem in check(text) if problem.code != "W202") == sorted(
        f"if the {part} fails, the managers lose their majority" for part in parts
    )


@pytest.mark.parametrize(
    ("topology", "message"),
    [
        ("racks: {r1: [m1, m2]}", "the topology does not include m3, w1"),
        ("racks: {r1: [m9]}", "there is no node 'm9'"),
        ("racks: {r1: m1, r2: m1}", "m1 is also in the rack r2"),
        (f"{RACKS}, switches: r1", "the name 'r1' is already in use"),
        (f"{RACKS}, switches: all", "'all' is not a valid rack or switch name"),
        (f"{RACKS}, switches: core", "the switch core has no link"),
        (f"{RACKS}, links: [{{from: r1, to: r2}}]", "no network path from m1 to m3"),
        (f"{RACKS}, links: [{{from: r1, to: x}}]", "there is no rack, switch or node 'x'"),
        (
            f"{RACKS}, links: [{{from: m1, to: r2}}]",
            "m1 can't have its own link: it is in the rack r1",
        ),
        (f"{RACKS}, links: [{{from: r1, to: [r2, r2]}}]", "r1 and r2 are already linked"),
        ("links: [{from: m1, to: m2}]", "m1 can't be linked to m2"),
    ],
)
def test_a_wrong_topology_is_refused(topology, message):
    found = [(problem.code, problem.line, problem.message) for problem in check(scenario(topology))]
    assert found == [("E131", 3, message)]


def test_a_switch_cannot_be_drained():
    (problem,) = check(scenario(DOUBLE, "drain: core"))
    assert problem.message == "the switch 'core' is not a node"


def test_a_topology_survives_the_lock_file():
    loaded = load_scenario(scenario(DOUBLE, "crash: core"))
    assert load_scenario(format_locked_scenario(loaded)) == loaded


@pytest.mark.slow
def test_a_file_and_its_bundle_are_plotted_alike(tmp_path):
    file = tmp_path / "racks.yaml"
    file.write_text(scenario(CHAIN))
    simswarm.run(file).save(tmp_path / "run.swrun")
    for source in (file, tmp_path / "run.swrun"):
        assert cli(["plot", str(source), "--kind", "topology"]) == 0
        rows = read_csv(tmp_path / f"{source.stem}-topology.csv")
        assert [(row["from"], row["to"]) for row in rows[:3]] == [
            ("r1", "r2"),
            ("r2", "r3"),
            ("m1", "r1"),
        ]


@pytest.mark.slow
def test_networkx_is_not_imported_without_links():
    code = (
        "import sys, simswarm; simswarm.Cluster(1, 1, zones=['a', 'b']).crash('b');"
        "sys.exit('networkx' in sys.modules)"
    )
    subprocess.run([sys.executable, "-c", code], check=True)
