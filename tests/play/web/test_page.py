"""The playground in a real browser. Every test also fails on an exception in the page's script."""

from __future__ import annotations

import re
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from playwright.sync_api import expect

import simswarm
from simswarm.play.lessons import load_lesson, load_shipped_lessons
from tests.browsers import assert_accessible, serious_findings
from tests.play.web.page import button, card
from tests.play.web.served import SERVICE, SWARM, served_page

slow = pytest.mark.slow

STACK = "services:\n  api: {image: 'api:1', deploy: {replicas: 2}}\n"
MARKUP = "<img src=x onerror=window.attacked=1><script>window.attacked=1</script>"


def prompt(tab):
    return tab.locator(".console:visible textarea")


def screen(tab):
    return tab.locator(".console:visible [role=log]")


def enter(tab, line):
    prompt(tab).fill(line)
    prompt(tab).press("Enter")


def test_following_the_suggestions_and_clicking_crash_moves_a_task(tab, server):
    tab.goto(server.url)
    for start in ("node1$ docker swarm init", "node2$ docker swarm join", "node3$ docker swarm j"):
        tab.locator(".try", has_text=start).click()
        tab.keyboard.press("Enter")
    tab.locator(".try", has_text="node1$ docker service create").click()
    tab.keyboard.press("Enter")
    expect(screen(tab)).to_contain_text("converged")
    task = card(tab, "node3").locator(".task.running").inner_text()
    button(tab, "Crash node3").click()
    expect(screen(tab)).to_contain_text("node1$ sim crash node3")
    expect(card(tab, "node3").locator(".task.gone")).to_have_text(task)
    button(tab, "100×").click()
    expect(tab.locator(".node:not(.off) .task.running", has_text=task)).to_be_visible()
    button(tab, "Restart node3").click()
    expect(tab.locator(".node.off")).to_have_count(0)


@slow
def test_the_prompt_completes_and_has_a_history_that_survives_a_reload(tab, server):
    tab.goto(server.url)
    expect(prompt(tab)).to_be_focused()
    tab.keyboard.type("docker swa")
    tab.keyboard.press("Tab")
    expect(prompt(tab)).to_have_value("docker swarm ")
    tab.keyboard.type("jo")
    tab.keyboard.press("Tab")
    expect(tab.locator(".candidates:visible span")).to_have_text(["join", "join-token"])
    enter(tab, "dokcer")
    expect(screen(tab)).to_contain_text("[exit 127]")
    enter(tab, "for n in 1 2; do\n  echo line $n\ndone")
    expect(screen(tab)).to_contain_text("line 2")
    before = screen(tab).inner_text()
    tab.reload()
    expect(screen(tab)).to_have_text(before, use_inner_text=True)
    tab.keyboard.press("ArrowUp")
    expect(prompt(tab)).to_have_value(re.compile("^for n"))
    tab.keyboard.press("Control+l")
    expect(screen(tab)).to_be_empty()


@slow
def test_tab_does_not_trap_the_keyboard(tab, server):
    tab.goto(server.url)
    prompt(tab).press("Tab")
    expect(prompt(tab)).not_to_be_focused()
    prompt(tab).fill("docker")
    prompt(tab).press("Escape")
    prompt(tab).press("Tab")
    expect(prompt(tab)).not_to_be_focused()


@slow
def test_buttons_work_during_watch_which_stop_and_ctrl_c_end(tab, server):
    server.run(f"{SWARM}\nsim speed 1")
    tab.goto(server.url)
    enter(tab, "watch docker node ls")
    button(tab, "Cut off node2").click()
    button(tab, "Heal node2").click()
    expect(button(tab, "Cut off node2")).to_be_visible()
    tab.get_by_role("tab", name="node2").click()
    expect(tab.locator("[role=tab].unread")).to_have_text("node1")
    tab.get_by_role("tab", name="node1").click()
    tab.click("#stop")
    expect(screen(tab)).to_contain_text("[exit 130]")
    enter(tab, "clear; sleep 3000")
    expect(screen(tab)).to_be_empty()
    tab.keyboard.press("Control+c")
    expect(screen(tab)).to_contain_text("[exit 130]")


@slow
def test_a_session_is_rewound_and_saved_and_the_download_replays(tab, server, tmp_path):
    server.run(f"{SWARM}\n{SERVICE}\ndocker service rm nothing; sleep 20; sim crash node2; sleep 9")
    tab.goto(server.url)
    expect(card(tab, "node2")).to_contain_text("no power")
    tab.get_by_role("slider").evaluate(
        "slider => { slider.value = 15; slider.dispatchEvent(new Event('change')); }"
    )
    expect(button(tab, "Crash node2")).to_be_disabled()
    button(tab, "Back to live").click()
    expect(card(tab, "node2")).to_contain_text("no power")
    assert server.playground.generation == 0
    for _ in range(12):
        tab.get_by_role("slider").press("ArrowLeft")
    chosen = tab.inner_text("#clock")
    button(tab, "Continue from here").click()
    expect(button(tab, "Crash node2")).to_be_enabled()
    expect(tab.locator("#clock")).to_have_text(chosen)
    button(tab, "Crash node3").click()
    with tab.expect_download() as download:
        button(tab, "Save session").click()
    download.value.save_as(saved := tmp_path / download.value.suggested_filename)
    expect(screen(tab)).to_contain_text(f"saved session.yaml {simswarm.run(saved).digest}")
    assert re.findall(r"crash: \W*(\w+)", saved.read_text()) == ["node3"]


@slow
def test_edited_and_uploaded_files_are_deployed(tab, server):
    server.run(SWARM)
    tab.goto(server.url)
    enter(tab, "nano stack.yml")
    editor = tab.get_by_label("content of the file")
    expect(editor).to_be_focused()
    editor.fill(STACK)
    tab.get_by_role("tab", name="node1").click()
    enter(tab, "docker stack deploy -c stack.yml a; sim wait")
    expect(tab.locator(".node .task.running", has_text="a_api")).to_have_count(2)
    tab.get_by_role("tab", name="Files").click()
    upload = {
        "name": "stack.yml",
        "mimeType": "text/yaml",
        "buffer": STACK.replace("2", "3").encode(),
    }
    tab.set_input_files("[type=file]", upload)
    button(tab, "Replace").click()
    expect(editor).to_have_value(re.compile("replicas: 3"))
    button(tab, "New file").click()
    tab.keyboard.type("notes\n")
    expect(editor).to_have_value("")
    tab.get_by_role("tab", name="node1").click()
    enter(tab, "docker stack deploy -c stack.yml a; sim wait")
    expect(tab.locator(".node .task.running", has_text="a_api")).to_have_count(3)


@slow
def test_a_lost_server_is_reported_and_unsaved_text_is_kept(tab, server):
    server.run("echo a > a; echo b > b")
    tab.goto(server.url)
    tab.get_by_role("tab", name="Files").click()
    editor = tab.get_by_label("content of the file")
    expect(editor).to_have_value("a\n")
    server.stop()
    expect(tab.locator("#connection")).to_contain_text("The server doesn't respond")
    editor.fill("precious")
    expect(tab.locator(".editor-bar")).to_contain_text("Not saved")
    button(tab, "b").click()
    button(tab, "Cancel").click()
    expect(editor).to_have_value("precious")


@slow
def test_a_wrong_token_is_reported_until_the_right_url_is_opened(tab, server):
    tab.goto(server.url[:-1])
    expect(tab.locator("#connection")).to_contain_text("token is missing or wrong")
    tab.goto(server.url)
    expect(prompt(tab)).to_be_visible()


@slow
def test_a_violated_invariant_is_reported(tab, server, monkeypatch):
    tab.goto(server.url)
    monkeypatch.setattr("simswarm.play.web.workspace.list_violations", lambda _: ["two leaders"])
    expect(tab.locator("#violations")).to_contain_text("two leaders")


@slow
def test_a_lesson_is_completed_by_clicking_its_commands(tab):
    lessons = load_shipped_lessons()
    steps = lessons[0].steps
    with served_page(speed=100, lessons=lessons) as server:
        tab.goto(server.url)
        tab.locator(".catalogue button").first.click()
        expect(tab.get_by_role("dialog")).to_contain_text("restarts the session")
        button(tab, "Start lesson").click()
        expect(tab.locator(".lesson-steps")).to_be_visible()
        for done, step in enumerate(steps):
            expect(tab.locator(".lesson-steps .done")).to_have_count(done)
            if done == 2:
                tab.reload()
            tab.click(".current .try")
            expect(tab.get_by_label(f"command on {step.node}")).to_have_value(step.command)
            tab.keyboard.press("Enter")
        expect(tab.locator(".conclusion")).to_contain_text("Lesson complete")
        assert_accessible(tab)


@slow
def test_later_steps_are_counted_but_not_shown(tab):
    lesson = load_lesson("failover")
    with served_page(lessons=[lesson]) as server:
        server.call("lesson", position=0, step=2)
        tab.goto(server.url)
        expect(tab.locator(".guide-heading")).to_contain_text(f"1 of {len(lesson.steps)} done")
        expect(tab.locator(".lesson-steps li")).to_have_count(2)
        expect(tab.locator(".conclusion")).to_have_count(0)
        assert len(server.call("poll")["lesson"]["steps"]) == 2


@slow
def test_a_step_opens_its_layer_and_the_student_may_choose_another(tab):
    lesson = load_lesson("blue-green")
    third = lesson.steps[2].model_copy(update={"layer": "tasks"})
    lesson = lesson.model_copy(update={"steps": (*lesson.steps[:2], third)})
    selected = tab.locator("#layers [aria-pressed=true]")
    with served_page(lessons=[lesson]) as server:
        server.call("lesson", position=0)
        tab.goto(server.url)
        expect(selected).to_have_text("Requests")
        button(tab, "Raft").click()
        server.run("echo $((6 * 7))", "m1")
        expect(screen(tab)).to_contain_text("42")
        expect(selected).to_have_text("Raft")
        server.run(lesson.steps[0].command, "m1")
        expect(selected).to_have_text("Requests")
        expect(tab.locator(".stop").filter(has_text="responds")).to_contain_text("blue.")
        server.run(lesson.steps[1].command, "m1")
        expect(tab.locator(".lesson-steps .done")).to_have_count(2)
        expect(selected).to_have_text("Requests")  # The result stays in view.
        tab.click(".current .try")
        expect(selected).to_have_text("Tasks")


@slow
def test_a_wait_is_played_across_a_reload_and_a_student_can_go_back_if_it_is_in_vain(tab):
    lesson = load_lesson("failover")
    done = tab.locator(".lesson-steps .done")
    with served_page(lessons=[lesson]) as server:
        server.call("lesson", position=0)
        server.run("sleep 1; docker node ls; sleep 1\nsim crash node4\nsim restart node4")
        tab.goto(server.url)
        tab.click(".current .play")
        expect(tab.locator(".current .play")).to_contain_text("Playing until the leader marks")
        button(tab, "100×").click()
        expect(tab.locator(".current .offer")).to_contain_text("didn't happen within 120 s")
        expect(button(tab, "Restart this step")).to_be_visible()
        expect(button(tab, "Resume")).to_be_visible()
        assert_accessible(tab)
        assert "?lesson=failover&step=3#" in tab.url
        done.nth(1).get_by_role("button", name="Go to this step").click()
        expect(tab.locator("#confirmation")).to_contain_text("discards what you have typed")
        button(tab, "Go to step").click()
        expect(done).to_have_count(1)
        assert "?lesson=failover&step=2#" in tab.url
        button(tab, "Crash node4").click()
        tab.click(".current .play")
        tab.reload()
        expect(done).to_have_count(3)
        expect(tab.locator(".pause")).to_contain_text("the leader marks node4 as down")
        button(tab, "Step").click()
        expect(tab.locator(".pause")).to_contain_text("task web.")
        assert re.findall(r"\$ sim (\w+)", server.read_screen()) == ["crash"]


@slow
def test_a_lesson_has_most_of_its_column_and_keeps_its_step_in_view(tab):
    lessons = load_shipped_lessons()
    with served_page(lessons=lessons) as server:
        server.call("lesson", position=0)
        for step in lessons[0].steps[:3]:
            server.run(step.command, step.node)
        tab.goto(server.url)
        expect(tab.locator(".lesson-steps .done")).to_have_count(3)
        story, guide = (tab.locator(part).bounding_box() for part in (".story", "#guide"))
        assert guide["height"] > 2 * story["height"]
        assert guide["y"] == pytest.approx(story["y"] + story["height"], abs=1)
        for width, height in ((1024, 540), (1920, 1080), (800, 600)):
            tab.set_viewport_size({"width": width, "height": height})
            expect(tab.locator(".current .try")).to_be_in_viewport(ratio=0.95)


@slow
def test_a_lane_shows_what_the_swarm_is_waiting_for(tab, server):
    server.run(f"{SWARM}\n{SERVICE}\nsim crash node3; sleep 8")
    tab.goto(server.url)
    current = tab.locator(".lane", has_text="waits for").locator(".phase").last
    expect(current).to_have_text("detection 8.0 s")
    expect(current).to_be_in_viewport()


@slow
def test_axe_finds_nothing_serious(tab, server):
    tab.goto(server.url)
    expect(prompt(tab)).to_be_visible()
    assert_accessible(tab)
    server.run(f"{SWARM}\n{SERVICE}\nsim crash node2; sleep 30; echo > a; dokcer")
    expect(screen(tab)).to_contain_text("[exit 127]")
    assert_accessible(tab)
    tab.get_by_role("slider").press("ArrowLeft")
    tab.get_by_role("tab", name="Files").click()
    expect(tab.get_by_label("content of the file")).to_be_visible()
    assert_accessible(tab)


@slow
def test_ten_nodes_and_a_wide_table_need_no_page_scrolling(tab):
    with served_page(10) as server:
        server.run(f"{SWARM}\n{SERVICE}\ndocker service ps --no-trunc web")
        tab.goto(server.url)
        for width, height in ((1024, 768), (1366, 768), (1920, 1080)):
            tab.set_viewport_size({"width": width, "height": height})
            for visible in (button(tab, "Crash node10"), button(tab, "Save session"), prompt(tab)):
                expect(visible).to_be_in_viewport(ratio=0.95)
            size = "[document.body.scrollWidth, document.body.scrollHeight]"
            assert tab.evaluate(size) == [width, height]
            row = tab.locator(".line", has_text="web.1").last
            assert row.bounding_box()["height"] < 1.5 * prompt(tab).bounding_box()["height"]


@slow
def test_the_path_of_a_task_opens_beside_the_cards(tab, server):
    server.run(f"{SWARM}\n{SERVICE}")
    tab.goto(server.url)
    card(tab, "node2").locator(".task").click()
    expect(tab.locator(".path")).to_contain_text("chose node2")
    expect(button(tab, "Crash node2")).to_be_in_viewport()
    assert serious_findings(tab) == []
    tab.keyboard.press("Escape")
    expect(tab.locator(".story")).to_be_visible()


@slow
def test_markup_is_shown_as_text(tab, server):
    server.run(f"echo '{MARKUP}' | tee '{MARKUP.replace('/', '')}'")
    tab.goto(server.url)
    expect(tab.locator(".line.output")).to_have_text(MARKUP)
    tab.get_by_role("tab", name="Files").click()
    expect(tab.locator(".file-list li")).to_contain_text("<img")
    assert tab.evaluate("[window.attacked, document.images.length]") == [None, 0]


@slow
def test_the_editor_follows_other_changes_and_asks_before_overwriting_them(tab, server):
    server.run("echo one > a")
    tab.goto(server.url)
    tab.get_by_role("tab", name="Files").click()
    editor = tab.get_by_label("content of the file")
    expect(editor).to_have_value("one\n")
    server.run("echo two > a")
    expect(editor).to_have_value("two\n")
    for choice, kept in (("Discard my text", "theirs\n"), ("Overwrite with my text", "mine\n")):
        editor.evaluate("editor => { editor.value = 'mine\\n'; }")  # an edit that isn't saved yet
        server.run("echo theirs > a" if kept == "theirs\n" else "echo other > a")
        editor.press("Control+s")
        expect(tab.get_by_role("tab", name="Files (not saved)")).to_be_visible()
        expect(editor).to_have_value("mine\n")
        button(tab, choice).click()
        expect(tab.get_by_role("tab", name="Files", exact=True)).to_be_visible()
        assert editor.input_value() == server.call("files/read", path="a")["text"] == kept


@slow
@pytest.mark.parametrize("count", [3, 4])
def test_heal_leaves_the_other_node_cut_off(tab, count):
    with served_page(count) as server:
        server.run(f"{SWARM}\nsim partition node3; sim partition node1")
        tab.goto(server.url)
        button(tab, "Heal node3").click()
        expect(tab.locator(".split .side")).to_have_count(2)
        expect(tab.locator(".actions button", has_text="Heal")).to_have_count(1)
        expect(tab.locator(".story")).to_contain_text("the network heals for node3")
        button(tab, "Heal node1").click()
        expect(tab.locator(".actions button", has_text="Cut off")).to_have_count(count)


@slow
def test_ctrl_c_outside_the_prompt_stops_a_command_unless_it_copies(tab, server):
    server.run("sim speed 1")
    tab.goto(server.url)
    enter(tab, "sleep 3000")
    expect(tab.locator("#stop")).to_be_visible()
    button(tab, "Crash node2").focus()
    tab.evaluate("getSelection().selectAllChildren(document.querySelector('h1'))")
    tab.keyboard.press("Control+c")
    expect(button(tab, "Crash node2")).to_be_focused()
    tab.evaluate("getSelection().removeAllRanges()")
    tab.keyboard.press("Control+c")
    expect(screen(tab)).to_contain_text("[exit 130]")
    assert server.read_screen().count("^C") == 1


@slow
def test_text_that_is_typed_after_a_click_goes_to_the_prompt(tab, server):
    server.run("sim speed 1")
    tab.goto(server.url)
    button(tab, "Pause").click()
    tab.keyboard.type("echo typed $((6 * 7))\n")
    expect(screen(tab)).to_contain_text("typed 42")
    expect(button(tab, "Resume")).to_be_visible()


@slow
def test_a_command_returns_the_view_to_the_present(tab, server):
    server.run("sleep 5")
    tab.set_viewport_size({"width": 1024, "height": 768})
    tab.goto(server.url)
    for act in (lambda: enter(tab, "echo"), button(tab, "10×").click):
        tab.get_by_role("slider").press("ArrowLeft")
        expect(button(tab, "Back to live")).to_be_in_viewport(ratio=0.95)
        act()
        expect(button(tab, "Back to live")).to_be_hidden()


@slow
def test_a_reload_keeps_the_tab_and_the_unsent_input(tab, server):
    tab.goto(server.url)
    tab.get_by_role("tab", name="node2").click()
    tab.keyboard.type("docker no")
    tab.reload()
    expect(tab.get_by_label("command on node2")).to_be_focused()
    expect(prompt(tab)).to_have_value("docker no")


@slow
def test_many_tasks_leave_the_buttons_in_view(tab, server):
    server.run(f"{SWARM}\ndocker service create -d --name web --replicas 150 nginx; sleep 20")
    tab.goto(server.url)
    expect(tab.locator("#summary")).to_contain_text("150 tasks running")
    expect(button(tab, "Crash node1")).to_be_in_viewport(ratio=0.95)


@slow
def test_the_summary_says_when_the_leader_has_no_quorum(tab, server):
    server.run(f"{SWARM}\ndocker node promote node2 node3; sleep 10; sim partition node2")
    tab.goto(server.url)
    expect(tab.locator("#summary")).to_contain_text("node1 leads term 1. ")
    button(tab, "Crash node3").click()
    expect(tab.locator("#summary")).to_contain_text("node1 leads term 1, but can't reach a quorum")


class EmptyPage(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()

    def log_message(self, *_):
        pass


ATTACK = """async ([origin, token]) => {
  const body = JSON.stringify({ console: "node1", text: "echo attacked" });
  const url = `${origin}/api/console/type`;
  const send = (options) => fetch(url, { method: "POST", body, ...options })
    .then((response) => response.type, () => "blocked");
  const headers = { "X-Simswarm-Token": token };
  const outcomes = [await send({ headers }), await send({ headers, mode: "no-cors" })];
  const frame = Object.assign(document.createElement("iframe"), { src: `${origin}/#${token}` });
  await new Promise((resolve) => (document.body.appendChild(frame).onload = resolve));
  return outcomes;
}"""


@slow
def test_a_page_of_another_origin_cannot_send_commands_even_with_the_token(browser, server):
    with ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage) as other, browser.new_page() as tab:
        threading.Thread(target=other.serve_forever, daemon=True).start()
        try:
            tab.goto(f"http://127.0.0.1:{other.server_port}/")
            outcomes = tab.evaluate(ATTACK, [f"http://127.0.0.1:{server.port}", server.token])
            assert tab.frames[1].locator("#playground").count() == 0
        finally:
            other.shutdown()
    assert outcomes == ["blocked", "blocked"]
    assert server.read_screen() == ""
