"""The playground that runs from static files, in a real browser. Its start takes long."""

from __future__ import annotations

import os
import re
import shutil
from pathlib import Path

import pytest
from playwright.sync_api import expect

import simswarm
from simswarm.cli.app import run
from simswarm.play.lessons import load_shipped_lessons
from simswarm.play.shell import HOME
from tests.browsers import assert_accessible, open_chromium
from tests.searches import sample
from tools.pictures import ROOT, write_examples
from tools.site.build import build_playground, measure_download
from tools.site.hosting import host_directory

pytestmark = pytest.mark.slow
TIMEOUT_MS = 180_000
LESSONS_IN_CI = ("swarm-init", "failover", "secrets")
"""Between them, they use certificates, encryption, conditions, pipes and the clock."""
TEACHERS_LESSON = """\
title: Read the notes
question: What do the notes say?
steps:
  - text: Read them.
    node: node1
    command: cat notes.txt
    done_when: {ran: cat, output: Welcome}
    explanation: They came with the site.
  - text: Create a swarm.
    node: node1
    command: docker swarm init
    done_when: {ran: swarm init}
    explanation: It has one node.
  - text: List its nodes.
    node: node1
    command: docker node ls
    done_when: {ran: node ls, output: Leader}
    explanation: It leads.
conclusion: That is all.
"""


@pytest.fixture(scope="module")
def browser():
    with open_chromium() as chromium:
        yield chromium


@pytest.fixture(scope="module")
def site(browser, tmp_path_factory):
    if shutil.which("npm") is None:
        end = pytest.fail if os.environ.get("SIMSWARM_REQUIRE_BROWSER") else pytest.skip
        end("no npm: install Node.js")
    course = tmp_path_factory.mktemp("course")
    (course / "notes.yaml").write_text(TEACHERS_LESSON)
    (course / "files").mkdir()
    (course / "files/notes.txt").write_text("Welcome\n")
    target = tmp_path_factory.mktemp("site") / "play"
    build_playground(target, course)
    return target


@pytest.fixture(scope="module")
def url(site):
    with host_directory(site) as address:
        yield address


@pytest.fixture(scope="module")
def tab(browser, url):
    """Yield one tab for all tests. A lesson discards the session and the shells before it."""
    errors = []
    requested = []
    with browser.new_context() as context:
        context.set_default_timeout(TIMEOUT_MS)
        context.on("request", lambda request: requested.append(request.url))
        page = context.new_page()
        page.on("pageerror", lambda error: errors.append(error))
        page.on("console", lambda line: "Traceback" in line.text and errors.append(line.text))
        page.goto(f"{url}?lesson=notes")
        assert page.locator("#loading progress").is_visible()
        page.locator(".lesson-steps, #connection:visible").wait_for()
        assert page.locator("#connection").text_content() == ""
        assert page.locator("#guide h2").text_content() == "Read the notes"
        yield page
    assert errors == []
    assert f"{url}python.zip" in requested, "the worker's requests are observed"
    assert [name for name in requested if not name.startswith((url, "blob:"))] == []


def button(tab, name):
    return tab.get_by_role("button", name=name, exact=True)


def screen(tab):
    return tab.locator(".console:visible [role=log]")


def start_lesson(tab, title):
    if tab.locator(".lesson-steps").is_visible():
        button(tab, "Leave the lesson").click()
        button(tab, "Leave").click()
    tab.locator(".catalogue button").filter(has_text=title).click()
    button(tab, "Start lesson").click()
    tab.locator(".lesson-steps").wait_for()


def do_step(tab):
    done = tab.locator(".lesson-steps .done")
    count = done.count()
    if tab.locator(".current .try").is_visible():
        tab.click(".current .try")
        tab.keyboard.press("Enter")
    else:
        button(tab, "100×").click()
    done.nth(count).wait_for()


def wait_until_stored(tab, text):
    """Wait for a snapshot that contains a text. The page stores its session only once a second."""
    while text not in tab.evaluate("Object.values(sessionStorage).join()"):
        tab.wait_for_timeout(100)


def enter(tab, line):
    prompt = tab.locator(".console:visible textarea")
    prompt.fill(line)
    prompt.press("Enter")


def expect_output(tab, text):
    expect(screen(tab)).to_contain_text(text, timeout=TIMEOUT_MS)


def check_native_replay(tab):
    with tab.expect_download() as download:
        button(tab, "Save session").click()
    recording = Path(download.value.path()).read_text()
    (digest,) = re.findall(r"(?m)^x-digest: ['\"]?([^'\"\s]+)", recording)
    assert simswarm.run(recording).digest == digest


@pytest.mark.parametrize(
    "lesson",
    [
        pytest.param(
            lesson, id=lesson.name, marks=() if lesson.name in LESSONS_IN_CI else pytest.mark.soak
        )
        for lesson in load_shipped_lessons()
    ],
)
def test_a_lesson_completes_and_its_session_replays_natively(tab, lesson):
    start_lesson(tab, lesson.title)
    while not tab.locator(".conclusion").is_visible():
        do_step(tab)
    check_native_replay(tab)


def test_the_shell_runs_a_line_correctly_or_names_its_limit(tab):
    start_lesson(tab, "Read the notes")
    tab.get_by_role("tab", name="node1").click()  # An earlier test may have left another one open.
    cases = {
        "docker node ls 2>/dev/null; echo status=$?": "status=1",
        "docker swarm init >/dev/null; docker node ls -q | xargs docker node inspect": "Spec",
        "ssh nowhere; echo status=$?": "status=255",
        "name=$(docker node inspect node9)": "node9 not found",
        "watch": "usage: watch",
        "for n in 2 3; do\necho on-$(ssh node$n hostname)\ndone": "on-node3",
        "echo 'hostname; sleep 20' > a.sh; echo child-$(bash a.sh)": "child-node1",
        r"printf '\xff' | docker secret create key -": "binary data on stdin",
        "date +year-%Y": "year-20",
        "date +%N": "not available in the browser: date +%N",
        "touch new.txt && echo touched-$(ls new.txt)": "touched-new.txt",
        "echo length-$(openssl rand -base64 20 | wc -c)": "length-29",
        "echo 'ssh node2 hostname' > b.sh; bash b.sh": "`source FILE`",
        "echo sourced-$(source b.sh)": "sourced-node2",
        "ip addr": "use hostname -i",
    }
    for line, output in cases.items():
        enter(tab, line)
        expect_output(tab, output)
    for line, output in {"watch hostname": "Every 2s", "watch 'hostname | cat'": "alone"}.items():
        button(tab, "1×").click()
        enter(tab, f"clear\n{line}")
        expect_output(tab, output)
        tab.click("#stop")
        expect_output(tab, "[exit 130]")


def test_a_rotation_of_the_root_certificate_replays_natively(tab):
    start_lesson(tab, "Read the notes")
    enter(tab, "docker swarm init; token=$(docker swarm join-token -q worker)")
    enter(tab, "ssh node2 docker swarm join --token $token node1:2377")
    enter(tab, "old=$(docker swarm ca); docker swarm ca --rotate --detach; sleep 20")
    enter(tab, '[ "$old" != "$(docker swarm ca)" ]; echo rotation-$?')
    expect_output(tab, "rotation-0")
    check_native_replay(tab)


def test_a_reload_keeps_the_session_the_files_and_the_lesson_but_repeats_no_run(tab):
    start_lesson(tab, "Read the notes")
    do_step(tab)
    do_step(tab)
    enter(tab, "echo kept-$((6 * 7)) | tee mine.txt")
    wait_until_stored(tab, "kept-42")
    enter(tab, "echo late-$((6 * 7)) > late.txt; simswarm run ~/outage.yaml --until 20h")
    expect(tab.locator("#busy")).to_contain_text("Running simswarm run", timeout=TIMEOUT_MS)
    assert_accessible(tab)
    assert f"{HOME}/.simswarm/" not in tab.evaluate("Object.values(sessionStorage).join()")
    tab.reload()
    expect_output(tab, "the session was replayed")
    expect_output(tab, "kept-42")
    assert tab.locator(".lesson-steps .done").count() == 2
    do_step(tab)
    enter(tab, "rev mine.txt")
    expect_output(tab, "24-tpek")
    assert "late-42" in run_line(tab, "cat late.txt")
    check_native_replay(tab)


def run_line(tab, line):
    """Run a line, and return its output."""
    enter(tab, f"clear\n{line}\necho end-$((6 * 7))")
    expect_output(tab, "end-42")
    if tab.locator("#viewer").is_visible():
        button(tab, "← Back to the prompts").click()
    output = screen(tab).inner_text()
    enter(tab, "clear")
    expect(screen(tab)).to_be_empty()
    return output


def read_result(tab, line):
    """Return the verdict and the digest of `simswarm run`."""
    output = run_line(tab, f"{line} -q --format json | jq -r '.verdict + \" \" + .digest'")
    return re.search(r"(?m)^(\w+) (sha256:\w+)$", output).groups()


def test_the_prompt_refuses_what_it_lacks_and_executes_no_python(tab):
    """This is the first use of `simswarm` in the tab, so it has yet to import typer."""
    run_line(tab, "for name in mine typer; do echo 'print(7 * 191)' > $name.py; done")
    cases = {
        "simswarm run outage.yaml --strategy=mine.py:f": "browser: run --strategy",
        "simswarm init stack.yml --out ../../../lib/x.py": "choose a path below /root",
        "simswarm sweep outage.yaml": "there is no command 'sweep' here",
        "simswarm run outage.yaml --set x-mutant=R02": "browser: a scenario with x-hunt",
        "echo 'simswarm: 1\nevnts: []' > bad.yaml; simswarm check bad.yaml": "bad.yaml:2:1",
    }
    for line, message in cases.items():
        output = run_line(tab, line)
        assert message in output
        assert "1337" not in output


def test_the_prompt_gives_the_verdicts_and_digests_of_native_python(tab, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write_examples(ROOT / "README.md", tmp_path)
    outage = simswarm.run("outage.yaml")
    assert read_result(tab, "simswarm run ~/outage.yaml") == (outage.verdict, outage.digest)
    assert "identical: " in run_line(tab, "simswarm replay last --verify")
    write_examples(ROOT / "docs/tutorial.md", tmp_path)
    stack = Path("stack.yml").read_text()
    assert run(["init", "stack.yml", "--force"]) == 0
    native = simswarm.run("scenario.yaml")
    run_line(tab, f"cat > stack.yml <<'EOF'\n{stack}EOF\nsimswarm init stack.yml")
    assert read_result(tab, "simswarm run scenario.yaml") == (native.verdict, native.digest)


def test_the_prompt_suggests_only_the_commands_that_it_has(tab):
    output = run_line(tab, "simswarm --help; simswarm run outage.yaml --set 'expect=[]'")
    assert "PASS" in output
    commands = {"init", "check", "run", "view", "replay"}
    assert set(re.findall(r"simswarm (\w+)", output)) == {"has", *commands}


def write_scenario(tab, name, title="short"):
    settings = "cluster: {managers: 1, workers: 0}, until: 1s, seed: 1"
    run_line(tab, f"""echo '{{simswarm: 1, title: "{title}", {settings}}}' > {name}.yaml""")


def test_a_run_opens_in_the_viewer_which_the_keyboard_closes_and_opens(tab):
    markup = "</script></iframe><img src=x>"
    write_scenario(tab, "first", markup)
    enter(tab, "simswarm run first.yaml")
    dialog, viewer = tab.locator("#viewer"), tab.frame_locator("#viewer iframe")
    expect(viewer.locator("h1")).to_have_text(f"first {markup}", timeout=TIMEOUT_MS)
    expect(viewer.locator(".nodes .node")).to_have_count(1)
    assert tab.locator("img").count() == viewer.locator("img").count() == 0
    assert dialog.bounding_box() == {"x": 0, "y": 0, **tab.viewport_size}
    assert tab.frames[1].evaluate("origin") == "null"
    assert_accessible(tab)
    tab.keyboard.press("End")
    expect(viewer.locator(".clock")).to_have_text("1.0 s")
    tab.keyboard.press("Escape")
    expect(dialog).to_be_hidden()
    expect(tab.locator(".console:visible textarea")).to_be_focused()
    expect_output(tab, "simswarm view .simswarm/")
    button(tab, "View the run").press("Enter")
    expect(viewer.locator(".clock")).to_have_text("1.0 s")
    button(tab, "← Back to the prompts").click()


@pytest.mark.parametrize(
    "line",
    sample(
        [
            "simswarm run second.yaml -q",
            "simswarm --format json run second.yaml",
            "for seed in 1 2; do simswarm run second.yaml --seed $seed; done",
            "simswarm run missing.yaml",
            "simswarm run second.yaml --verify",
        ]
    ),
)
def test_a_run_that_is_not_shown_discards_the_viewer_of_the_previous_one(tab, line):
    write_scenario(tab, "second")
    run_line(tab, "simswarm run second.yaml")
    expect(button(tab, "View the run")).to_be_visible()
    run_line(tab, line)
    expect(button(tab, "View the run")).to_be_hidden()
    assert tab.locator("#viewer iframe").count() == 0


def test_view_shows_a_saved_run(tab):
    write_scenario(tab, "third")
    enter(tab, "simswarm run third.yaml -q\nsimswarm view last")
    heading = tab.frame_locator("#viewer iframe").locator("h1")
    expect(heading).to_contain_text("third", timeout=TIMEOUT_MS)
    button(tab, "← Back to the prompts").click()


@pytest.mark.soak  # It loads Python again.
def test_the_address_leads_to_a_step_and_follows_the_lesson(tab, url):
    start_lesson(tab, "Read the notes")
    do_step(tab)
    enter(tab, "echo progress-$((6 * 7))")
    wait_until_stored(tab, "progress-42")
    tab.goto(f"{url}?lesson=failover&step=10")
    button(tab, "Start lesson").click()  # The address would discard the student's progress.
    tab.locator(".lesson-steps .done").nth(8).wait_for()
    assert tab.locator(".lesson-steps .done").count() == 9
    do_step(tab)
    assert tab.url == f"{url}?lesson=failover&step=11"
    start_lesson(tab, "Read the notes")
    assert tab.url == f"{url}?lesson=notes&step=1"


def test_the_page_links_its_limits_and_the_notices_of_its_binaries(tab, site):
    links = tab.locator("#links a").evaluate_all("links => links.map((link) => link.text)")
    assert links[:3] == ["Limits", "Documentation", "Licenses"]
    notices = (site / "licenses.txt").read_text("utf-8")
    for name in ("github.com/pyodide/pyodide", "Expat", "libffi", "mpdecimal", "serde", "typer"):
        assert name in notices


def test_the_policy_keeps_the_page_and_its_worker_from_other_origins(tab, url):
    other_origin = url.replace("127.0.0.1", "localhost")
    attempt = "url => fetch(url, {mode: 'no-cors'}).then(() => 'fetched', () => 'blocked')"
    (worker,) = tab.workers
    for context in (tab, worker):
        assert context.evaluate(attempt, url) == "fetched"
        assert context.evaluate(attempt, other_origin) == "blocked"


def test_the_download_is_at_most_21_megabytes(site):
    assert measure_download(site) <= 21_000_000


def test_a_browser_without_webassembly_gets_a_message(browser, url):
    with browser.new_page() as page:
        page.add_init_script("delete globalThis.WebAssembly")
        page.goto(url)
        expect(page.locator("#connection")).to_contain_text("This browser can't run")


@pytest.mark.soak
@pytest.mark.parametrize(
    ("query", "message", "nodes"),
    [
        ("lesson=nothing", "There is no lesson 'nothing'. The lessons are: notes, swarm-init", 3),
        ("lesson=notes&step=4", "There is no step '4'. The lesson notes has the steps 1 to 3.", 3),
        ("nodes=21", "expected between 1 and 20 machines, found 21", 3),
        ("nodes=5&step=2", "The address has no lesson", 5),
    ],
)
def test_an_invalid_address_gets_a_message_and_a_prompt(browser, url, query, message, nodes):
    with browser.new_page() as page:
        page.goto(f"{url}?{query}")
        expect(page.locator("#notice")).to_contain_text(message, timeout=TIMEOUT_MS)
        expect(page.locator(".console")).to_have_count(nodes, timeout=TIMEOUT_MS)
