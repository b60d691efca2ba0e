"""Pages in a real browser. Every test also fails on a console error or a request to the network."""

from __future__ import annotations

import json
import random
import re
import shlex
from dataclasses import replace
from statistics import median

import msgspec
import pytest
from playwright.sync_api import expect

import simswarm
from simswarm.audits.output.page.document import render_audit_page
from simswarm.audits.summary import summarize
from simswarm.cli.app import run as run_command
from simswarm.report.site_table import format_site_table
from simswarm.report.viewer import (
    Heading,
    NodeState,
    Page,
    ProtocolStep,
    RunDataBuilder,
    SentMessage,
    build_host_page,
    build_protocol_page,
    build_raft_page,
    build_swarm_page,
)
from simswarm.swarm.base.time import MILLISECOND, SECOND
from tests.audits.audited import InProcess, audited
from tests.browsers import assert_accessible, open_chromium, serious_findings
from tests.report.viewer.failed_runs import (
    CRASH,
    FAILURE_PARTS,
    IS_IN_VIEW,
    run_many_sites,
    run_shop,
)
from tools.pictures import ROOT, write_examples

pytestmark = pytest.mark.slow
expect.set_options(timeout=60_000)

ATTACK = '"></script><script>window.attacked=1</script><img src=x><!--'
REQUESTS = """\
simswarm: 1
name: requests
until: 20s
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", ports: ["80:80"], deploy: {replicas: 2}}}}
traffic: [{to: web, rate: 20/s}]
events: [{at: 10s, crash: w1}]
"""
CALLS = """\
simswarm: 1
name: calls
begin: converged
until: 25s
cluster: {managers: 1, workers: 0}
stack:
  services:
    web: {image: "web:1", ports: ["80:80"], environment: {DB_HOST: db}}
    db: {image: "db:1"}
traffic: [{name: customers, to: web, rate: 5/s}]
events: [{at: 3s, scale: {db: 0}}, {at: 10s, scale: {db: 1}}]
"""
ZONES = """\
simswarm: 1
name: zones
until: 11s
cluster: {managers: 3, workers: 9, zones: [a, b, c]}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 6}}
    gpu: {image: "gpu:1", deploy: {placement: {constraints: [node.labels.gpu==yes]}}}
events: [{at: 10s, crash: zone=a}]
"""
SPLIT = """\
simswarm: 1
name: split
until: 60s
cluster: {managers: 3, workers: 2}
stack: {services: {web: {image: "web:1", deploy: {replicas: 5}}}}
events:
  - {at: 10s, partition: [[m1, w1], [m2, m3, w2]], for: 30s}
  - {at: 30s, crash: w2}
"""
RECOVERY = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", deploy: {replicas: 2}}}}
events: [{id: it, at: 5s, crash: w1}]
expect: [{converged: {after: it}}]
"""
HOST_SCRIPT = """
const clicks = [];
const view = new RunView({
  seek: (t) => clicks.push(t),
  controls: (name) =>
    html("div", "actions", html("button", { onclick: () => clicks.push(name) }, `Crash ${name}`)),
});
const timeline = new Timeline([view], { preview() {}, seek() {} });
document.querySelector("main").append(view.element);
document.querySelector("footer").append(timeline.element);
function poll(run, timers) {
  view.update(run);
  view.show(run.end);
  view.showTimers(timers);
  timeline.draw(run.end);
  timeline.show(run.end);
}
"""
LARGE = """\
simswarm: 1
name: large
until: 25s
cluster: {managers: 3, workers: 97}
stack:
  services: {web: {image: "web:1", deploy: {replicas: 1000, update_config: {parallelism: 250}}}}
  networks: {default: {ipam: {config: [{subnet: 10.8.0.0/16}]}}}
events:
  - {at: 10s, update: {service: web, image: "web:2"}}
  - {at: 16s, crash: w7}
"""


@pytest.fixture(scope="module")
def browser():
    with open_chromium() as chromium:
        window = chromium.new_context(viewport={"width": 1400, "height": 850})
        window.new_page()  # keeps the window open: a new one costs more than most tests
        yield window


@pytest.fixture
def errors():
    found = []
    yield found
    assert found == []


@pytest.fixture
def visit(browser, errors, tmp_path):
    tab = browser.new_page()
    tab.set_default_timeout(120_000)
    tab.on("console", lambda message: message.type == "error" and errors.append(message.text))
    tab.on("pageerror", lambda error: errors.append(error))
    tab.on("request", lambda sent: sent.url.endswith("/page.html") or errors.append(sent.url))

    def load(page, link=""):
        if tab.url != "about:blank":
            tab.goto("about:blank")  # or a new link to the same file would load nothing
        tab.goto(page.save(tmp_path / "page.html").as_uri() + link)
        return tab

    yield load
    tab.close()


def press(tab, *keys):
    """Press keys, and return the link in the address."""
    for key in keys:
        tab.keyboard.press(key)
    return tab.evaluate("location.hash")


def test_a_link_shows_the_managers_view_beside_the_real_state_whatever_was_shown_before(
    visit, outage
):
    tab = visit(outage.view(), "#t=25")
    assert re.search(r"no power\s+managers think: ready", tab.inner_text(".node.off"))
    assert tab.locator(".node.off .gone").count() == 1
    assert "No leader. 3 tasks running, 1 waiting, 1 believed" in tab.inner_text(".moment")
    assert "no suitable node" in tab.inner_text(".queue")
    lanes = tab.locator("footer .lane.service .label").all_inner_texts()
    assert {lane.split()[0] for lane in lanes} == {"gpu", "web"}
    assert "missing" in tab.inner_text("footer")
    text = tab.inner_text("body")
    press(tab, "End")
    assert {":1", ":2"} == set(tab.locator(".nodes .task b").all_inner_texts())
    tab.evaluate("location.hash = '#t=25'")
    expect(tab.locator(".clock")).to_contain_text("25.0 s")
    assert tab.inner_text("body") == text


def test_a_selected_task_shows_its_path_up_to_the_selected_time(visit, outage):
    tab = visit(outage.view(), "#t=25")
    chip = tab.locator(".node.off .gone")
    chip.press("Enter")
    panel = tab.locator(".path")
    expect(panel).to_be_focused()
    assert re.search(
        r"API.*orchestrator.*allocator.*scheduler.*dispatcher.*worker.*executor.*loses power",
        panel.inner_text(),
        re.DOTALL,
    )
    assert "desired state to shutdown" not in panel.inner_text()
    assert serious_findings(tab) == []
    tab.evaluate("location.hash = '#t=74'")
    expect(panel).to_contain_text("desired state to shutdown")
    tab.evaluate("location.hash = '#t=25'")
    press(tab, "Escape")
    expect(panel).to_be_hidden()
    tab.locator(".queue .task").click()
    expect(panel.locator("[aria-current=step]")).to_contain_text("waiting: the swarm has no leader")
    panel.get_by_role("button", name="Close").click()
    expect(tab.locator(".queue .task")).to_be_focused()


def test_predicting_hides_every_answer(visit, outage):
    term = outage.result["raft"]["term"]
    answers = ["PASS", "A follower wins", "is leader", f"term {term}", "no leader for", "update of"]
    tab = visit(outage.view(), "#t=25&predict")
    text = tab.inner_text("body")
    assert "Who takes over?" in text
    assert [answer for answer in answers if answer in text] == []
    assert press(tab, "h") == "#t=25"
    text = tab.inner_text("body")
    assert [answer for answer in answers if answer in text] == answers


def test_the_keyboard_moves_through_a_run(visit, outage):
    tab = visit(outage.view(at="25s"))
    assert press(tab, "ArrowLeft") == "#t=20"
    assert press(tab, ".", ".", ",") == "#t=21"
    press(tab, "ArrowRight")
    assert "is leader" in tab.inner_text(".sentence")
    assert press(tab, "Home", "Tab", "Enter", "Tab", "Enter") != "#t=0"  # the expectation's link
    assert "is leader" in tab.inner_text(".sentence")
    assert press(tab, "End", ",") == "#t=84"
    press(tab, "Space")
    expect(tab.locator(".clock")).to_contain_text("85.0 s")
    reached = set()
    for _ in range(20):
        press(tab, "Tab")
        reached.add(tab.evaluate("document.activeElement.tagName"))
    assert {"LI", "SECTION", "INPUT", "BUTTON"} <= reached


def test_two_runs_open_at_their_first_difference(visit, outage, later_outage):
    tab = visit(outage.view(later_outage))
    assert ["no power" in text for text in tab.locator(".run").all_inner_texts()] == [True, False]
    assert press(tab, "End", "d") == "#t=20"
    assert serious_findings(tab) == []


def test_both_stories_fit_on_a_laptop_screen(visit, outage, later_outage):
    tab = visit(outage.view(later_outage))
    tab.set_viewport_size({"width": 1366, "height": 800})
    footer = tab.locator("footer").bounding_box()
    stories = [story.bounding_box() for story in tab.locator(".story").all()]
    assert [round(box["y"] + box["height"] - footer["y"]) for box in stories] == [0, 0]
    assert min(box["height"] for box in stories) > 100
    assert round(footer["y"] + footer["height"]) == 800


def test_failed_requests_are_counted_and_drawn(visit):
    run = simswarm.run(REQUESTS)
    tab = visit(run.view(at="20s"))
    failed = run.result["traffic"][0]["failed"]
    assert f"web via ingress: 20/s; {failed} failed so far" in tab.inner_text(".services")
    assert tab.locator("path.failures").bounding_box()["width"] > 100


def test_the_broken_call_is_marked_with_its_cause_while_requests_fail(visit, outage):
    run = simswarm.run(CALLS)
    assert "db has no reachable task" in visit(run.view(at="5s")).inner_text(".causes")
    tab = visit(run.view(at="9s"))  # The container has ended by now.
    assert tab.locator(".edge.broken.inferred title").text_content() == "web calls db (inferred)"
    assert re.search(r"web → db for customers\s+db is down", tab.inner_text(".causes"))
    assert tab.locator(".box.down title").all_text_contents() == ["customers", "db"]
    assert serious_findings(tab) == []
    for key in ("Home", "End"):
        press(tab, key)
        assert tab.locator(".broken, .causes li, .box.down").count() == 0
    assert visit(outage.view()).locator(".calls").count() == 0


def test_the_tutorial_shows_its_verdict_its_broken_call_and_its_hints_without_scrolling(
    visit, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    write_examples(ROOT / "docs/tutorial.md", tmp_path)
    assert run_command(["init", "stack.yml"]) == 0
    tab = visit(simswarm.run("scenario.yaml").view())
    tab.set_viewport_size({"width": 1366, "height": 730})  # the static playground adds a bar
    expect(tab.locator(".hint").last).to_contain_text("web has one replica")
    for part in (".verdict summary", ".hint", ".causes li"):
        expect(tab.locator(part).last).to_be_in_viewport(ratio=0.99)
    press(tab, "h")
    expect(tab.locator(".hint").last).to_be_hidden()


def test_a_laptop_shows_the_failure_of_a_zone_without_scrolling(visit):
    tab = visit(simswarm.run(ZONES).view(at="11s"))
    tab.set_viewport_size({"width": 1366, "height": 768})
    assert re.search("m1 loses power; no leader.*and 2 more", tab.inner_text(".sentence"))
    assert tab.locator(".node.off .zone").all_inner_texts() == ["zone a"] * 4
    for part in (".nodes > li:last-child", ".queue"):
        expect(tab.locator(part)).to_be_in_viewport(ratio=0.99)
    assert "0 to 6" in tab.locator(".lane.tall", has_text="web").inner_text()


def test_the_keyboard_follows_a_vote_to_its_sender(visit, outage):
    won = outage.result["raft"]["leader_changes"][-1]
    tab = visit(outage.view(raft=True), f"#t={won['at']}")
    selected = tab.locator("[aria-selected=true]")
    assert re.search(r"granted\s+⇒ becomes leader", selected.inner_text())
    assert won["leader"] in tab.inner_text(".state .leads")
    card = r"last index \d+.*\s+voters m1 m2 m3\s+earlier entries: 1–"
    assert re.search(card, tab.inner_text(".state .leads"))
    link = press(tab, "m")
    assert "sends RequestVoteReply" in selected.inner_text()
    assert tab.locator(".arrows .current").count() == 1
    assert tab.locator(".state .leads").count() == 0
    assert press(tab, "ArrowUp", "ArrowDown") == link
    press(tab, "r", "p", "n")
    assert "becomes leader" in selected.inner_text()
    assert "without a change" in tab.inner_text("tbody")
    press(tab, "a")
    assert "without a change" not in tab.inner_text("tbody")
    visit(outage.view(raft=True), link)
    assert "sends RequestVoteReply" in selected.inner_text()


def test_axe_finds_nothing_serious(visit, outage):
    won = round(outage.result["raft"]["leader_changes"][-1]["at"] * SECOND)
    election = build_raft_page(outage._recording(), between=(19 * SECOND, won), at=won)
    for page in (outage.view(at="25s"), election):
        tab = visit(page)
        tab.click("summary")
        assert_accessible(tab)


def test_markup_in_a_run_is_shown_as_text(visit, outage):
    def attacked(record):
        texts = ("service", "image", "message", "error", "text", "subject", "assigned")
        attacks = {name: v + ATTACK for name, v in record.fields if v and name in texts}
        return msgspec.structs.replace(record, node=record.node + ATTACK, **attacks)

    texts = dict.fromkeys(("name", "title", "question", "look_for"), ATTACK)
    hint = {"effect": "hint", "message": ATTACK}
    run = replace(
        outage._recording(),
        scenario=outage.scenario.model_copy(update=texts),
        result=outage.result | {"warnings": [ATTACK], "verdict": ATTACK, "remarks": [hint]},
        records=[attacked(record) for record in outage.trace],
        command=ATTACK,
    )
    step = ProtocolStep(
        0, ATTACK, ATTACK, NodeState(ATTACK), sent=(SentMessage(1, ATTACK, ATTACK, ATTACK),)
    )
    step = replace(step, details=(f"now {ATTACK}",))
    for page, parts in (
        (
            build_swarm_page(run, at=25 * SECOND),
            ("h1", ".hint", ".command", ".node", ".queue p", ".story"),
        ),
        (
            build_protocol_page(Heading(ATTACK), [ATTACK], [step]),
            ("h1", "thead", "tbody", ".effects"),
        ),
    ):
        tab = visit(page)
        assert [part for part in parts if ATTACK not in tab.inner_text(part)] == []
        assert tab.evaluate(
            "[window.attacked, document.scripts.length, document.images.length]"
        ) == [None, 2, 0]


def test_the_policy_allows_only_the_pages_own_script_and_style(visit, errors, later_outage):
    text = later_outage.view().html
    assert re.search(r"default-src 'none'; script-src 'sha256-\S+'; style-src 'sha256-\S+';", text)
    foreign = "<script>window.attacked=1</script><style>main{display:none}</style>"
    tab = visit(Page(text.replace("</header>", f"</header>{foreign}")))
    assert tab.evaluate("window.attacked") is None
    assert tab.is_visible("main")
    assert ["Content Security Policy" in errors.pop() for _ in range(2)] == [True, True]


def test_a_page_works_in_the_frame_of_a_notebook(visit, later_outage):
    tab = visit(Page("<meta charset=utf-8>" + later_outage.view(at="21s")._repr_html_()))
    frame = tab.frame_locator("iframe")
    frame.get_by_role("button", name="Next event").click()
    expect(frame.locator(".sentence")).to_contain_text("m1 loses power")


@pytest.fixture(scope="module")
def split():
    return simswarm.run(SPLIT)


def names_by_side(tab):
    return [side.locator("h3").all_inner_texts() for side in tab.locator(".side").all()]


def test_cards_are_grouped_by_partition_and_faults_are_on_the_time_axis(visit, split):
    tab = visit(build_swarm_page(replace(split._recording(), command="simswarm run a")), "#t=35")
    assert names_by_side(tab) == [["m1", "w1"], ["m2", "m3", "w2"]]
    lane, span = (tab.locator(part).first.bounding_box() for part in (".faults", ".faults .span"))
    assert (span["x"] - lane["x"], span["width"]) == pytest.approx(
        (lane["width"] / 6, lane["width"] / 2), abs=1
    )
    captions = ["the network splits: m1 w1 | m2 m3 w2", "w2 loses power"]
    assert tab.locator(".faults .caption").all_inner_texts() == captions
    assert_accessible(tab)
    press(tab, "End")
    assert names_by_side(tab) == [["m1", "m2", "m3", "w1", "w2"]]
    assert "Partition" not in tab.inner_text(".stage")


def test_predicting_hides_later_faults_and_the_end_of_a_fault(visit, split):
    tab = visit(split.view(), "#t=20&predict")
    assert tab.get_attribute(".faults .span", "title").endswith("(from 10.0 s)")
    assert tab.locator(".faults .span").count() == 1


def test_the_services_that_suffered_most_get_a_lane_and_the_others_are_counted(visit):
    services = {name: {"image": "web:1", "deploy": {"replicas": 4}} for name in "abcde"}
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "until": "30s",
        "cluster": {"managers": 1, "workers": 0},
        "stack": {"services": services | {"db": {"image": "db:1"}}},
        "events": [
            *({"at": "1s", "update": {"service": name, "force": True}} for name in "abcde"),
            {"at": "20s", "container": {"target": "db.1", "exit": 1}},
        ],
    }
    tab = visit(simswarm.run(scenario).view())
    assert "db" in tab.locator(".lane.service > .label").all_inner_texts()
    assert tab.inner_text(".lane.omitted").startswith("2 more services omitted")


def list_periods(tab):
    return [bar.get_attribute("title") for bar in tab.locator(".lane .phase").all()]


def test_predicting_shows_a_phase_only_up_to_the_selected_time(visit):
    run = simswarm.run(RECOVERY)
    whole = list_periods(visit(run.view()))
    assert f"detection {run.expectations[0].phases['detection']:.1f} s from 5.0 s" in whole
    assert any(title.startswith("restart delay 5.0 s") for title in whole)
    assert list_periods(visit(run.view(run))) == 2 * whole
    assert list_periods(visit(run.view(), "#t=8&predict")) == ["detection 3.0 s from 5.0 s"]
    assert "waits for" not in visit(run.view(), "#t=4&predict").inner_text("footer")


def test_a_swarm_without_a_quorum_waits_for_quorum(visit):
    run = simswarm.run(RECOVERY.replace("crash: w1", "crash: m1") + "until: 20s\n")
    assert list_periods(visit(run.view()))[0].startswith("quorum ")


def test_five_nodes_fit_into_one_row_on_a_laptop(visit, split):
    tab = visit(split.view(), "#t=5")
    tab.set_viewport_size({"width": 1366, "height": 768})
    tops = [card.bounding_box()["y"] for card in tab.locator(".nodes .node").all()]
    assert tops == 5 * tops[:1]


def test_predicting_hides_the_phase_that_will_interrupt_a_convergence(visit):
    text = RECOVERY.replace("{id: it, at: 5s,", "{id: it, at: 2s, scale: {web: 2}}, {at: 5s,")
    run = simswarm.run(text)
    assert "detection" in "".join(list_periods(visit(run.view())))
    assert "detection" not in "".join(list_periods(visit(run.view(), "#t=4&predict")))


def test_the_offered_command_crashes_the_selected_node_at_the_selected_time(visit, split):
    run = replace(split._recording(), command="simswarm run split.yaml --seed 1")
    tab = visit(build_swarm_page(run), "#t=5.25")
    tab.click(".node h3:text('m2')")
    words = shlex.split(tab.inner_text(".what-if code"))
    assert words == [*run.command.split(), "--fork-at", "5.25s", "--with", "crash: m2"]
    for command in ("simswarm replay split.swrun", shlex.join(words)):
        assert visit(build_swarm_page(replace(run, command=command))).is_hidden(".what-if")


def test_the_fixed_controls_cover_little_of_a_phone_screen(visit, split):
    tab = visit(split.view(), "#t=35")
    tab.set_viewport_size({"width": 390, "height": 800})
    for part in (".slider", ".controls"):
        expect(tab.locator(part)).to_be_in_viewport(ratio=0.99)
    expect(tab.locator(".lanes")).not_to_be_in_viewport()
    assert tab.locator(".slider").bounding_box()["y"] > 700
    assert tab.evaluate("document.documentElement.scrollWidth") == 390


@pytest.fixture
def host(visit):
    body = "<header><h1>host</h1></header><main></main><footer></footer>"
    return visit(Page(build_host_page(title="host", body=body, script=HOST_SCRIPT, style="").html))


def poll(tab, run, seconds, timers=()):
    """Update a host page as if the run had only got to this time."""
    builder = RunDataBuilder(run.scenario)
    builder.add(record for record in run.trace if record.t_ns <= seconds * SECOND)
    tab.evaluate(f"poll({json.dumps(builder.build(seconds * SECOND))}, {json.dumps(timers)})")


def test_a_click_survives_an_update_and_the_focus_survives_a_partition(host, split):
    poll(host, split, 11)
    for target in ("button:text('Crash m2')", ".story li:first-child button"):
        host.hover(target)
        host.mouse.down()
        poll(host, split, 25)
        host.mouse.up()
        poll(host, split, 11)
    assert host.evaluate("clicks") == ["m2", 0]
    host.focus("button:text('Crash m2')")
    for seconds, sides in ((45, 1), (15, 2)):
        poll(host, split, seconds)
        assert len(names_by_side(host)) == sides
        assert host.evaluate("document.activeElement.textContent") == "Crash m2"


def test_the_path_of_a_task_stays_open_while_the_run_grows_and_is_rewound(host, split):
    poll(host, split, 1)
    host.click(".node:has(h3:text-is('w2')) .task")
    panel = host.locator(".path")
    expect(panel).to_contain_text("waiting: the image is being pulled")
    poll(host, split, 31)
    expect(panel).to_contain_text("the container is gone: w2 loses power")
    expect(panel).to_be_focused()
    poll(host, split, 0)
    expect(panel).to_contain_text("This task doesn't exist at this time.")


def test_a_rewound_view_equals_one_that_never_went_further(host, split):
    poll(host, split, 5)
    text = host.inner_text("body")
    poll(host, split, 35)
    assert "w2 loses power" in host.inner_text(".story")
    poll(host, split, 5)
    assert host.inner_text("body") == text


def test_machines_without_a_swarm_say_so(host):
    run = simswarm.run("simswarm: 1\nuntil: 1s\ncluster: {managers: 1, workers: 1, formed: false}")
    poll(host, run, 1)
    assert ["not in a swarm" in text for text in host.locator(".nodes > li").all_inner_texts()] == [
        True,
        True,
    ]
    assert "No leader" not in host.inner_text(".moment")
    assert serious_findings(host) == []


def test_a_card_shows_its_timer_until_the_timer_stops(host, split):
    timers = [
        {"node": "m1", "role": "leader", "remaining": 0.5, "period": 1},
        {"node": "m2", "role": "follower", "remaining": 3, "period": 12},
    ]
    poll(host, split, 5, timers)
    shown = host.locator(".timer:visible")
    assert [" ".join(text.split()) for text in shown.all_inner_texts()] == [
        "sends heartbeats 0.5 s",
        "election timeout 3.0 s",
    ]
    assert shown.last.locator(".meter > div").evaluate("bar => bar.style.width") == "25%"
    assert serious_findings(host) == []
    poll(host, split, 5)
    assert shown.count() == 0


def median_seeks(tab, go, count):
    """Return the median cost of a seek forwards and of one backwards, until its frame is drawn.

    `go` is a script that seeks to a `share` of the run.
    The unit is milliseconds of CPU time of the page's thread, which other processes don't change.
    """
    session = tab.context.new_cdp_session(tab)
    session.send("Performance.enable")

    def cpu_time():
        metrics = session.send("Performance.getMetrics")["metrics"]
        return next(metric["value"] for metric in metrics if metric["name"] == "ThreadTime") * 1000

    # Rows that are added once a page has come to rest would be counted only on a busy machine.
    tab.evaluate("() => { window.later = setTimeout; window.setTimeout = () => 0; }")
    drawn = "await new Promise(done => requestAnimationFrame(() => later(done)))"
    seek = f"async share => {{ {go}; {drawn} }}"
    forwards, backwards, previous, before, draws = [], [], 0, cpu_time(), random.Random(1)
    for _ in range(count):
        tab.evaluate(seek, share := draws.random())
        after = cpu_time()
        (forwards if share > previous else backwards).append(after - before)
        previous, before = share, after
    tab.evaluate("() => { window.setTimeout = later; }")
    print(f"median seek: {median(forwards):.1f} ms forwards, {median(backwards):.1f} ms backwards")
    return median(forwards), median(backwards)


@pytest.mark.soak  # Other tests open swarms of 30 nodes.
def test_1000_tasks_on_100_nodes_are_a_small_and_fast_grid(visit):
    run = simswarm.run(LARGE)
    page = run.view(at="17s")
    print(f"{len(run.trace):,} records, {len(page.html.encode()):,} bytes")
    assert len(run.trace) >= 20_000
    assert len(page.html.encode()) < 5_000_000
    tab = visit(page)
    assert tab.locator(".dense .nodes > li").count() == 100
    tab.focus(".nodes .off")
    assert re.search(r"w7.*no power.*web\.\d+", tab.inner_text(".pinned .node"), re.DOTALL)
    assert serious_findings(tab) == []
    drag = "const bar = document.querySelector('input'); bar.value = share * bar.max; bar.oninput()"
    assert max(median_seeks(tab, drag, 100)) < 50


def test_the_panel_shows_voters_and_configuration_entries_only_if_they_are_known(visit):
    plain = NodeState("leader", 1, (1, 1, 1), 1)
    tab = visit(
        build_protocol_page(Heading("lab"), ["m1"], [ProtocolStep(0, "m1", "boots", plain)])
    )
    assert not re.search("voters|configuration", tab.inner_text("main"))
    state = replace(plain, membership="voters m1 m2", config_entries=((2, "remove m2"),))
    tab = visit(
        build_protocol_page(Heading("hunt"), ["m1"], [ProtocolStep(0, "m1", "boots", state)])
    )
    assert re.search("voters m1 m2.*entry 2: remove m2", tab.inner_text(".node"), re.DOTALL)
    radii = tab.locator(".log .task").evaluate_all(
        "boxes => boxes.map(box => getComputedStyle(box).borderRadius)"
    )
    assert radii[0] == radii[2] != radii[1]


def test_a_long_counterexample_opens_at_its_end_and_seeks_fast(visit):
    nodes = ["a", "b", "c"]
    steps = [
        ProtocolStep(
            n * MILLISECOND,
            nodes[n % 3],
            f"ping {n}",
            NodeState("follower", n // 6),
            n - 1,
            (SentMessage(n, nodes[(n + 1) % 3], "ping"),),
        )
        for n in range(20_100)
    ]
    tab = visit(build_protocol_page(Heading("long", verdict="fail"), nodes, steps))
    expect(tab.locator("[aria-selected=true]", has_text="ping 20099")).to_be_in_viewport()
    expect(tab.locator("tbody")).to_contain_text("ping 19998")
    tab.locator(".steps").evaluate("panel => panel.scrollTo(0, 0)")  # draws earlier rows
    expect(tab.locator("tbody")).to_contain_text("ping 19698")
    assert "100 more steps" in tab.inner_text("footer")
    link = "location.hash = `#t=${20 * share}`; await new Promise(done => onhashchange = done)"
    assert max(median_seeks(tab, link, 40)) < 50


def test_a_cell_of_an_audit_opens_the_run_of_its_finding_at_the_damage(visit, tmp_path):
    database = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    report = audited(tmp_path, {"db": database}, cluster={"managers": 1, "workers": 1})
    tab = visit(render_audit_page(report, summarize(report), tmp_path, InProcess()))
    assert tab.locator("iframe").count() == 0
    assert serious_findings(tab) == []
    tab.locator("td.error a").first.click()
    shown = tab.frame_locator("iframe")
    expect(shown.locator("h1")).to_contain_text("data-left-behind")
    expect(shown.locator(".nodes")).to_contain_text("volume data: left behind")
    tab.set_viewport_size({"width": 360, "height": 700})
    assert tab.evaluate("document.documentElement.scrollWidth") <= 360


def test_a_site_of_an_audit_opens_the_run_behind_its_row(visit, tmp_path):
    web = {"image": "web:1", "ports": ["80:80"]}
    report = audited(tmp_path, {"web": web}, cluster={"managers": 1, "workers": 1})
    tab = visit(render_audit_page(report, summarize(report), tmp_path, InProcess()))
    assert_accessible(tab)
    tab.locator("#site-table tbody a").click()
    expect(tab.frame_locator("iframe").locator(".sites")).to_contain_text("web is down")
    tab.set_viewport_size({"width": 360, "height": 700})
    assert tab.evaluate("document.documentElement.scrollWidth") <= 360


def test_a_long_run_shows_minutes_and_a_forced_cluster_has_a_quorum(visit):
    run = simswarm.run("""\
simswarm: 1
cluster: {managers: 3, workers: 0}
until: 11m
events:
  - {at: 5s, crash: [m2, m3]}
  - {at: 65s, docker: --host m1 swarm init --force-new-cluster}
""")
    tab = visit(run.view(), "#t=605")
    assert tab.inner_text(".clock") == "10m05.0s"
    assert re.search(r"m1 leads term \d+\. ", tab.inner_text(".moment"))
    assert "1m05.0s" in tab.inner_text(".story")
    assert tab.locator(".axis span").all_inner_texts()[:3] == ["0s", "1m", "2m"]


def test_a_shift_of_microseconds_is_not_the_first_difference(visit):
    text = "simswarm: 1\nstack: {services: {web: {image: 'web:1', deploy: {replicas: 6}}}}\n"
    text += "events: [{at: 20s, crash: w1}]\nuntil: 50s"
    slow, quick = (
        simswarm.run(text, 1, set={"cluster.dispatcher_heartbeat": period})
        for period in ("5s", "3s")
    )
    tab = visit(slow.view(quick))
    assert float(tab.locator(".clock").first.inner_text().split()[0]) > 20
    assert "only in B: w1 is down" in tab.inner_text(".controls")


def test_a_failed_availability_opens_at_the_first_failed_request_of_its_window(visit):
    events = (
        "[{at: 3s, scale: {db: 0}}, {at: 6s, scale: {db: 1}}, {id: b, at: 15s, scale: {db: 0}}]"
    )
    text = re.sub("events: .*", f"events: {events}", CALLS)
    text += "expect: [{availability: {flow: customers, failed_requests: 1%, during: b..b + 5s}}]"
    tab = visit(simswarm.run(text, 1).view())
    assert 15 <= float(tab.inner_text(".clock").split()[0]) < 18
    assert "web → db" in tab.inner_text(".causes")


def test_a_request_counts_as_failed_only_after_its_timeout_and_a_dead_node_cannot_crash(visit):
    run = simswarm.run(REQUESTS.replace("crash: w1", "crash: m1") + "begin: converged", 1)
    run.command = "simswarm run requests.yaml"
    tab = visit(run.view(), "#t=10.5")
    assert "; 0 failed so far" in tab.inner_text(".services")
    assert "crash: w1" in tab.inner_text(".what-if code")
    press(tab, "End")
    assert not re.search(r"\b0 failed so far", tab.inner_text(".services"))


def test_times_are_rounded_only_once(visit, outage):
    assert visit(outage.view()).evaluate("formatTime(Math.ceil(101249.6))") == "101.2 s"


def test_the_shortcuts_can_be_turned_off(visit, outage):
    tab = visit(outage.view(), "#t=5")
    tab.get_by_label("Shortcuts").uncheck()
    assert press(tab, ".", "h") == "#t=5"
    tab.get_by_role("button", name="+1 s").click()
    assert press(tab) == "#t=6"


def test_predicting_hides_the_title_and_the_later_raft_steps(visit):
    run = simswarm.run("leader-crash", 1, set={"x-trace": "full"})
    tab = visit(run.view(raft=True, predict=True, at="21s"))
    assert run.scenario.title not in tab.inner_text("header")
    assert "PASS" not in tab.inner_text("header")
    expect(tab.locator("tbody tr").last).to_have_attribute("aria-selected", "true")
    press(tab, "h")
    expect(tab.locator("tbody tr").last).not_to_have_attribute("aria-selected", "true")
    with pytest.raises(simswarm.SimswarmError, match="out of range"):
        run.view(raft=True, at="9999s")


@pytest.mark.parametrize("size", [(1280, 800), (1366, 650)])
def test_the_controls_and_the_affected_nodes_of_a_large_swarm_are_in_view(visit, size):
    calls = {f"s{n}": {"image": "s:1", "environment": {"A_HOST": f"s{n + 1}"}} for n in range(10)}
    calls["s0"]["ports"] = ["80:80"]
    scenario = {
        "simswarm": 1,
        "until": "8s",
        "cluster": {"managers": 5, "workers": 25},
        "stack": {"services": calls},
        "traffic": [{"to": "s0", "rate": "1/s"}],
        "events": [{"at": "5s", "crash": "w25"}],
    }
    tab = visit(simswarm.run(scenario, 1).view(at="6s"))
    tab.set_viewport_size(dict(zip(("width", "height"), size, strict=True)))
    for part in (".node.off", ".slider input", ".controls"):
        expect(tab.locator(part)).to_be_in_viewport(ratio=0.99)
    graph = tab.locator(".graph > svg")
    assert graph.bounding_box()["width"] == pytest.approx(float(graph.get_attribute("width")), 0.01)


def open_on_laptop(visit, page, link=""):
    visit(page).set_viewport_size({"width": 1366, "height": 650})
    return visit(page, link)


def read_clock(tab):
    return float(tab.locator(".clock").first.inner_text().split()[0])


BLIP = {"at": "5s", "container": {"target": "db.1", "exit": 1}}


@pytest.mark.parametrize(
    ("events", "options"),
    [
        ([CRASH], {"failed_requests": "1%", "workers": 27, "siblings": 27}),
        ([CRASH], {"failed_requests": 0, "timeout": "60s"}),
        ([BLIP, CRASH], {"max_downtime": "12s"}),
        ([BLIP, CRASH], {"latency": {"p99": "1s"}}),
        ([BLIP | {"at": "30s"}], {"failed_requests": "1%"}),
    ],
)
def test_a_failed_run_opens_with_the_failing_call_in_view(visit, events, options):
    run = run_shop(*events, **options)
    tab = open_on_laptop(visit, run.view())
    assert 30 <= read_clock(tab) < 55
    assert read_clock(tab) == pytest.approx(run.result["expectations"][0]["failed_at"], abs=0.1)
    assert "api → db" in tab.inner_text(".causes li")
    assert [part for part in FAILURE_PARTS if not tab.evaluate(IS_IN_VIEW, part)] == []


def test_an_undecided_release_opens_at_its_rollback(visit):
    run = simswarm.run("""\
simswarm: 1
begin: converged
stack: {services: {web: {image: "web:1", deploy: {update_config: {failure_action: rollback}}}}}
images: {"web:2": {exit: {after: 1s, code: 1}}}
events: [{at: 10s, update: {service: web, image: "web:2"}}]
expect: [{running: {service: web, at_most: 2}}]
""")
    tab = visit(run.view())
    assert "rollback started" in tab.inner_text(".services")
    assert "state: rollback" in tab.inner_text(".verdict summary code")


def test_a_cell_of_the_site_table_leads_to_its_outage(visit):
    run = run_shop(BLIP, CRASH, max_downtime="12s")
    tab = open_on_laptop(visit, run.view(), "#t=0")
    cells = tab.locator(".sites tr > *").all_inner_texts()
    lines = list(format_site_table(run.result["turns"], 200, str, is_complete=True))
    rows = tab.locator(".sites tr").count()
    assert cells == [cell for line in lines[:rows] for cell in re.split(" {2,}", line)]
    assert lines[rows:]
    assert all(cause in tab.inner_text(".sites") for cause in lines[rows:])
    tab.locator(".sites button").last.click()
    assert 30 <= read_clock(tab) < 40
    assert tab.evaluate(IS_IN_VIEW, ".broken .mark")
    assert tab.inner_text(".sentence").startswith("requests of staff fail: ")
    assert_accessible(tab)
    press(tab, "h")
    expect(tab.locator(".sites")).to_be_hidden()


@pytest.fixture(scope="module")
def many_sites():
    return run_many_sites()


def assert_subject_in_view(tab, loss, site):
    """Check that the headline has the table's cause, and that it and its service can be seen."""
    cause = loss["cause"]
    named = (cause and cause["service"]) or site
    assert tab.locator(".box.subject title").all_text_contents() == [named]
    headline = tab.inner_text(".sentence")
    parts = [".sentence", ".box.subject"]
    if cause:
        failed = round(loss["lost"] + loss["accepted"])  # Each site gets one request per second.
        assert re.match(
            rf"requests of {site} fail: {cause['text']} \(without \w+: {failed} ", headline
        )
        if tab.viewport_size["width"] > 1000:
            parts.append(".causes li")
            assert named in tab.inner_text(".causes li")
    assert [part for part in parts if not tab.evaluate(IS_IN_VIEW, part)] == [], headline


def test_every_cell_shows_its_service_and_its_cause_also_after_a_reload(visit, many_sites):
    tab = open_on_laptop(visit, many_sites.view())
    turns = many_sites.result["turns"]
    cells = [(turn, site, loss) for turn in turns for site, loss in turn["flows"].items()]
    assert len(cells) >= 48
    assert {"down", "entry", "old-address"} <= {
        loss["cause"]["kind"] for *_, loss in cells if loss["cause"]
    }
    for number, (turn, site, loss) in enumerate(cells):
        (node,) = turn["nodes"]
        cell = tab.locator(f'.sites [aria-label^="{site}, {node}:"]')
        cell.click()
        assert_subject_in_view(tab, loss, site)
        assert f"without {node}" in tab.inner_text(".sentence")
        if number % 5 == 0:
            tab.reload()
            assert_subject_in_view(tab, loss, site)
            expect(cell).to_be_in_viewport()
        assert tab.locator(".sites [aria-current]").get_attribute(
            "aria-label"
        ) == cell.get_attribute("aria-label")
    press(tab, ".")
    assert tab.locator(".sites [aria-current], .subject").count() == 0


def test_a_tap_on_a_cell_brings_its_answer_into_the_window_of_a_phone(visit, many_sites):
    visit(many_sites.view()).set_viewport_size({"width": 360, "height": 700})
    tab = visit(many_sites.view())
    turn = max(many_sites.result["turns"], key=lambda turn: turn["flows"]["site11"]["lost"])
    tab.locator(f'.sites [aria-label^="site11, {turn["nodes"][0]}:"]').click()
    assert_subject_in_view(tab, turn["flows"]["site11"], "site11")
    tab.reload()
    assert_subject_in_view(tab, turn["flows"]["site11"], "site11")
    assert_accessible(tab)


def test_a_tap_on_the_story_brings_its_moment_into_the_window_of_a_phone(visit, many_sites):
    visit(many_sites.view()).set_viewport_size({"width": 360, "height": 700})
    tab = visit(many_sites.view())
    tab.locator(".story li button").last.click()
    expect(tab.locator(".sentence")).to_be_in_viewport()


def test_the_lane_of_a_service_that_a_failed_check_waits_for_is_in_view(visit):
    scenario = """\
simswarm: 1
cluster: {managers: 5, workers: 1}
stack: {services: {db: {image: "db:1"}, web: {image: "web:1", deploy: {replicas: 6}}}}
events: [{id: outage, at: 10s, freeze: leader}]
expect: [converged: {after: outage, within: 20s}]
"""
    tab = open_on_laptop(visit, simswarm.run(scenario, seed=1).view())
    expect(tab.locator('.lane[data-service="web"]')).to_be_in_viewport(ratio=1)


def test_the_header_lists_failures_first_and_leads_to_lost_data(visit, many_sites):
    tab = open_on_laptop(visit, many_sites.view())
    tab.locator(".verdict summary").click()
    verdicts = tab.locator(".verdict li .badge").all_inner_texts()
    assert verdicts == sorted(verdicts)
    assert {*verdicts} == {"FAIL", "PASS"}
    assert tab.locator(".verdict li:has(.pass) a").count() == 0
    expect(tab.locator("header .more")).to_be_in_viewport()
    tab.locator(".verdict li", has_text="db11 keeps its data").locator("a").click()
    tab.locator(".verdict summary").click()
    tab.reload()
    assert tab.inner_text(".sentence").startswith("db11 keeps its data: db11.1 started on ")
    for part in (".node:has(.subject) h3", ".node .subject", ".node:has(.subject) .stored.alarm"):
        assert tab.evaluate(IS_IN_VIEW, part), part
    for line in tab.locator(".story .alarm", has_text="expectation").all_inner_texts():
        assert not line.strip().endswith(":")


def test_a_frozen_container_is_not_counted_in_any_part_of_the_page(visit):
    run = simswarm.run(CALLS, 1, set={"events": [{"at": "3s", "freeze": "m1", "for": "10s"}]})
    tab = visit(run.view(), "#t=8")
    assert tab.inner_text(".services").count("0 of 1 running") == 2
    assert "0 tasks running, 2 frozen" in tab.inner_text(".moment")
    assert tab.locator(".node .task.frozen").count() == 2
    assert {"web", "db"} <= {*tab.locator(".box.down title").all_text_contents()}
    press(tab, "End")
    assert tab.inner_text(".services").count("1 of 1 running") == 2


def test_a_verdict_and_an_end_are_differences_which_predicting_hides(visit):
    text = (
        RECOVERY.replace("after: it", "after: it, within: 60s") + "title: It recovers\nuntil: 70s"
    )
    passed = simswarm.run(text, 1)
    failed = simswarm.run(text.replace("60s", "2s"), 1)
    tab = open_on_laptop(visit, passed.view(failed))
    assert read_clock(tab) == 7
    assert "only in B: converged fails" in tab.inner_text(".controls")
    for part in (".slider input", ".controls .answer:not(button)"):
        expect(tab.locator(part)).to_be_in_viewport(ratio=0.99)
    assert read_clock(visit(passed.view(simswarm.run(text, 1, until="9s")))) == 9
    tab = visit(passed.view(failed, predict=True), "#t=25")
    assert not re.search("It recovers|FAIL|difference|only in", tab.inner_text("body"))
    assert press(tab, "d") == "#t=25"


def test_escape_closes_the_card_of_a_tile(visit):
    tab = visit(simswarm.run("simswarm: 1\nuntil: 1s\ncluster: {workers: 27}").view(at="1s"))
    for _ in range(2):
        tab.locator(".nodes .node").last.click()
        expect(tab.locator(".pinned .node")).to_be_visible()
        press(tab, "Escape")
        expect(tab.locator(".pinned .node")).to_be_hidden()


def test_a_time_before_the_start_is_negative_in_a_long_run(visit, later_outage):
    assert visit(later_outage.view()).evaluate("formatTime(-4796, 700000, 3)") == "-4.796 s"
