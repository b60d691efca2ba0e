"""A lesson can be taken by keyboard and by ear, and nothing that a student made is lost."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from simswarm.play.lessons import load_lesson, load_shipped_lessons
from simswarm.play.shell import HOME
from tests.play.web.page import button, card
from tests.play.web.served import SERVICE, SWARM, served_page, wait_until

pytestmark = pytest.mark.slow

RECORD_NEWS = """id => {
  const region = document.getElementById(id);
  window.heard = [];
  new MutationObserver(() => heard.push(region.textContent))
    .observe(region, { childList: true, characterData: true, subtree: true });
}"""


def assert_focus_is_visible(tab):
    expect(tab.locator(":focus")).to_be_in_viewport()


def count_heard(tab, text):
    return sum(text.replace("`", "") in news for news in tab.evaluate("heard"))


def test_each_step_and_explanation_is_announced_once_and_the_focus_follows(tab):
    lesson = load_lesson("failover")
    with served_page(lessons=[lesson]) as server:
        tab.goto(server.url)
        tab.locator(".catalogue button").wait_for()
        tab.evaluate(RECORD_NEWS, "guide-news")
        tab.locator(".catalogue button").press("Enter")
        button(tab, "Start lesson").press("Enter")
        text = tab.locator(".current > div > p").first
        expect(text).to_be_focused()
        for number, step in enumerate(lesson.steps[:4]):  # Two commands and two waits.
            if step.command:
                tab.locator(".current .try").press("Enter")
            else:
                tab.locator(".current .play").focus()
            tab.keyboard.press("Enter")
            expect(tab.locator(".lesson-steps .done")).to_have_count(number + 1)
            assert_focus_is_visible(tab)
            assert count_heard(tab, lesson.steps[number + 1].text) == 1
            assert not step.explanation or count_heard(tab, step.explanation) == 1
            if not step.command:
                expect(text).to_be_focused()
                tab.keyboard.press("Enter")  # This must not skip the prediction.
                expect(button(tab, "Resume")).to_be_visible()
        assert count_heard(tab, lesson.steps[0].text) == 1
        waits = [step for step in lesson.steps[:5] if not step.command]
        assert count_heard(tab, "Press this step's Play button.") == len(waits)


def test_the_story_is_announced_only_when_it_goes_on(tab, server):
    server.run(f"{SWARM}\n{SERVICE}\nsleep 5")
    tab.goto(server.url)
    card(tab, "node3").wait_for()
    expect(tab.locator("#event-news")).to_be_empty()
    button(tab, "Crash node3").dblclick()
    expect(tab.locator("#event-news")).to_contain_text("node3")
    assert "sim restart" not in server.read_screen()


def test_a_second_activation_of_continue_does_not_rewind_to_the_start(tab, server):
    server.run(f"{SWARM}\nsleep 9")
    tab.goto(server.url)
    tab.get_by_role("slider").press("ArrowLeft")
    tab.locator("#rewind").focus()
    tab.locator("#rewind").evaluate("button => { button.click(); button.click(); }")
    expect(tab.locator("#past")).to_be_hidden()
    assert_focus_is_visible(tab)
    expect(tab.locator(".console:visible [role=log]")).to_contain_text("sim rewind")
    assert "--to 0s" not in server.read_screen()


def test_a_lesson_keeps_the_students_file_under_another_name(tab):
    lesson = next(lesson for lesson in load_shipped_lessons() if "stack.yml" in lesson.files)
    with served_page(lessons=[lesson]) as server:
        server.run("echo mine > stack.yml")
        tab.goto(server.url)
        tab.click(".catalogue button")
        button(tab, "Start lesson").click()
        expect(tab.locator("#notice")).to_contain_text("Your stack.yml is now stack.mine.yml")
        server.call("lesson", position=0)  # The lesson's own file needs no copy.
        server.run("echo changed > stack.yml")
        server.call("lesson", position=0)  # as from another tab
        expect(tab.locator("#notice")).to_contain_text("Your stack.yml is now stack.mine1.yml")
        tab.reload()  # as after `--files DIR --lesson NAME`
        expect(tab.locator("#notice")).to_contain_text("stack.mine1.yml")
        assert server.playground.files.read(f"{HOME}/stack.mine.yml") == b"mine\n"


def test_an_earlier_address_and_leaving_ask_first(tab):
    with served_page(lessons=[load_lesson("failover")]) as server:
        server.call("lesson", position=0, step=3)
        done = tab.locator(".lesson-steps .done")
        tab.goto(server.url.replace("#", "?lesson=failover&step=1#"))
        button(tab, "Cancel").click()
        expect(done).to_have_count(2)
        button(tab, "Leave the lesson").click()
        button(tab, "Cancel").click()
        expect(done).to_have_count(2)
        button(tab, "Leave the lesson").press("Enter")
        button(tab, "Leave").press("Enter")
        expect(tab.locator(".suggestion p")).to_be_focused()
        assert "can't rewind" not in server.run("sim rewind --to 0s")


def test_a_teachers_lesson_replaces_the_built_in_one_of_its_name(tab):
    shipped = load_lesson("failover")
    own = shipped.model_copy(update={"title": "Our failover"})
    with served_page(lessons=[shipped], opening_lesson=own) as server:
        tab.goto(server.url)
        expect(tab.locator(".guide-heading h2")).to_have_text("Our failover")
        tab.reload()
        expect(tab.locator(".guide-heading h2")).to_have_text("Our failover")
        assert [entry["title"] for entry in server.call("poll")["catalogue"]] == ["Our failover"]


def test_enter_in_the_editor_keeps_the_indentation(tab, server):
    server.run("printf 'services:\\n  web:' > stack.yml")
    tab.goto(server.url)
    tab.get_by_role("tab", name="Files").click()
    editor = tab.get_by_label("content of the file")
    expect(editor).to_have_value("services:\n  web:")
    editor.press("Enter")
    expect(editor).to_have_value("services:\n  web:\n  ")


def test_an_address_asks_first_even_if_the_transcript_was_erased(tab):
    with served_page(lessons=[load_lesson("failover"), load_lesson("scaling")]) as server:
        server.call("lesson", position=0)
        server.run("docker network create -d overlay mine")
        server.call("console/clear", console="node1")
        tab.goto(server.url.replace("#", "?lesson=scaling#"))
        button(tab, "Cancel").click()
        assert "mine" in server.run("docker network ls")


def test_an_overwritten_text_is_kept_and_every_tab_is_told(tab, server):
    server.run("echo first > a.yml")
    tab.goto(server.url)
    card(tab, "node1").wait_for()
    server.call("files/write", path="a.yml", content="", base_hash=None)
    expect(tab.locator("#notice")).to_contain_text("Your a.yml is now a.mine.yml")
    assert server.playground.files.read(f"{HOME}/a.mine.yml") == b"first\n"
    tab.locator("#notice button").click()
    tab.reload()
    card(tab, "node1").wait_for()
    assert tab.locator("#notice").count() == 0


def test_a_replaced_file_is_reported_even_if_another_has_the_same_content(server):
    server.run("echo same > a.yml; echo same > b.yml")
    server.call("files/write", path="a.yml", content="", base_hash=None)
    assert server.call("poll", cursor=0)["notice"]["text"].endswith("Your a.yml is now b.yml.")


def test_files_open_after_the_browsers_back(tab, server):
    server.run("echo first > a.yml; echo second > b.yml")
    tab.goto(server.url)
    tab.get_by_role("tab", name="Files").click()
    editor = tab.get_by_label("content of the file")
    expect(editor).to_have_value("first\n")
    editor.fill("edited")
    expect(tab.locator(".editor-bar")).to_contain_text("Saved")
    tab.goto("about:blank")
    server.run("echo newer > a.yml")
    tab.go_back()
    tab.get_by_role("tab", name="Files").click()
    button(tab, "b.yml").click()
    expect(editor).to_have_value("second\n")
    assert server.call("files/read", path="a.yml")["text"] == "newer\n"


def test_a_frozen_manager_runs_no_task_and_signs_no_certificate(tab, server):
    server.run(f"docker swarm init\n{SERVICE}\nsim freeze node1")
    tab.goto(server.url)
    expect(tab.locator(".services")).to_contain_text("0 of 3 running")
    button(tab, "Trust").click()
    expect(tab.get_by_text("Can sign certificates")).to_contain_text("no node")


def test_only_the_tab_that_saves_gets_the_download(server):
    server.call("console/click", console="node1", text="sim save a.yaml", page="mine")
    wait_until(lambda: server.call("poll", cursor=0, page="mine")["effects"])
    assert server.call("poll", cursor=0, page="other")["effects"] == []


def test_the_number_of_replicas_follows_a_completed_name_without_a_space(server):
    server.run(f"docker swarm init\n{SERVICE}")
    completed = server.call("console/complete", console="node1", text="docker service scale w")
    assert completed["text"] == "docker service scale web="


def test_the_current_step_is_one_tab_away_and_the_arrows_reach_earlier_ones(tab):
    with served_page(lessons=[load_lesson("failover")]) as server:
        server.call("lesson", position=0, step=4)
        tab.goto(server.url)
        expect(tab.locator(".lesson-steps .done")).to_have_count(3)
        tab.locator(".guide-body").press("Tab")
        expect(tab.locator(".current button").first).to_be_focused()
        tab.keyboard.press("ArrowUp")
        expect(tab.locator(".done button").last).to_be_focused()


def test_a_card_counts_the_tasks_that_are_out_of_view(tab, server):
    server.run(f"{SWARM}\n{SERVICE.replace('replicas 3', 'replicas 120')}")
    tab.goto(server.url)
    mark = card(tab, "node2").locator(".overflow")
    expect(mark).to_be_in_viewport(ratio=0.99)
    assert 0 < int(mark.inner_text()) < 40
    server.run("docker service scale web=3")
    expect(mark).to_be_hidden()


def test_an_upload_goes_on_after_a_large_file_and_a_failed_save_is_repeated(tab, server):
    tab.goto(server.url)
    tab.get_by_role("tab", name="Files").click()
    contents = {"large": b"x" * 6_000_001, "small": b"x"}
    files = [{"name": name, "mimeType": "", "buffer": data} for name, data in contents.items()]
    tab.locator("input[type=file]").set_input_files(files)
    status = tab.locator(".editor-bar")
    expect(status).to_contain_text("Can't upload large")
    assert server.call("files/list") == [f"{HOME}/small"]
    tab.route("**/api/**", lambda route: route.abort())
    tab.get_by_label("content of the file").fill("edited")
    expect(status).to_contain_text("Not saved")
    tab.unroute_all()
    expect(status).not_to_contain_text("Not saved")
    assert server.call("files/read", path="small")["text"] == "edited"
