"""Draws the pictures of README and the documentation into `docs/pictures/`.

    python -m tools.pictures

The pictures show the scenarios that the pages print. They are committed, so that the pages have
them without a build. The pictures of the viewer and the playground need Chromium or Chrome.
"""

from __future__ import annotations

import argparse
import re
import shutil
from contextlib import chdir
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory

from matplotlib.figure import Figure
from PIL import Image
from playwright.sync_api import ViewportSize, sync_playwright

import simswarm
from simswarm.files.userfiles import replace_atomically
from simswarm.play.lessons import load_lesson
from tests.browsers import NO_GPU
from tests.play.web.served import served_page, wait_until
from tools.gallery import find_opening_time

ROOT = Path(__file__).resolve().parents[1]
PICTURES = ROOT / "docs" / "pictures"
BROWSERS = ("chromium", "chromium-browser", "google-chrome")
# With partial repaints, the pixels of edges would differ from one screenshot to the next.
BROWSER_OPTIONS = (*NO_GPU, "--disable-partial-raster")
EXAMPLE_FILE = re.compile(r"^```\w+\n(# (\S+\.(?:ya?ml|py|sh))\n.*?)^```", re.MULTILINE | re.DOTALL)
PICTURED_DEMOS = (
    "leader-crash",
    "partition",
    "rolling-update",
    "zone-outage",
    "cut-off-worker",
    "out-of-memory-cascade",
)
"""The demos at the top of `docs/gallery.md`."""
DEMO_DELAY = 3  # seconds after the question: the fault is visible, but not yet the outcome
DEMO_HEIGHT = 420  # pixels, the same for all pictures because they form a grid
LAPTOP = ViewportSize(width=1366, height=768)
TALL_WINDOW = ViewportSize(width=1200, height=1000)
"""A window in which no node is scrolled out of sight."""
HIDE_CUT_LINES = """story => {
  const panel = story.getBoundingClientRect();
  const top = Math.max(panel.top, story.querySelector("h2").getBoundingClientRect().bottom);
  for (const line of story.querySelectorAll("li")) {
    const box = line.getBoundingClientRect();
    if (box.top < top || box.bottom > panel.bottom) line.style.visibility = "hidden";
  }
}"""
"""A script that hides the sentences that are partly scrolled out of the story's panel."""


def write_examples(page: Path, folder: Path) -> None:
    """Write each code block that starts with a comment such as `# NAME.yaml` to that file."""
    for text, name in EXAMPLE_FILE.findall(page.read_text()):
        with replace_atomically(folder / name) as file:
            file.write(text.encode())


def render(figure: Figure) -> bytes:
    """Return a figure as a PNG."""
    png = BytesIO()
    figure.savefig(png, format="png", dpi=110)
    return png.getvalue()


def screenshot(page: Path, browser: str, part: str = "", window: ViewportSize = LAPTOP) -> bytes:
    """Return a PNG of an HTML file, or of the `part` that a CSS selector names, in this browser."""
    with sync_playwright() as playwright:
        chromium = playwright.chromium.launch(executable_path=browser, args=BROWSER_OPTIONS)
        tab = chromium.new_page(viewport=window)
        tab.set_default_timeout(120_000)
        tab.goto(page.resolve().as_uri())
        if part:
            # Otherwise, the first line would touch the upper edge of the picture.
            tab.locator(".stage").evaluate("stage => { stage.style.paddingTop = '.6rem'; }")
            return tab.locator(part).screenshot()
        tab.locator(".story").evaluate(HIDE_CUT_LINES)
        return tab.screenshot()


def screenshot_demo(name: str, browser: str) -> bytes:
    """Return a PNG of a demo's cluster. The demo's page is saved in the current directory."""
    run = simswarm.run(name)
    page = run.view(at=find_opening_time(run) + DEMO_DELAY, predict=True)
    png = screenshot(page.save(Path(f"{name}.html")), browser, ".stage", TALL_WINDOW)
    stage = Image.open(BytesIO(png))
    cropped = BytesIO()
    stage.crop((0, 0, stage.width, DEMO_HEIGHT)).save(cropped, "png")
    return cropped.getvalue()


def screenshot_playground(browser: str) -> bytes:
    """Return a PNG of an election in the playground. The paused clock makes it reproducible."""
    lesson = load_lesson("failover")
    with served_page(lessons=[lesson]) as server, sync_playwright() as playwright:
        server.call("lesson", position=0)
        vote = [step.wait_until for step in lesson.steps].index("the follower responds")
        for step in lesson.steps[: vote + 1]:
            if step.node is not None and step.command is not None:
                server.run(step.command, step.node)
            else:
                server.call("clock/speed", speed=100)
                wait_until(lambda: server.call("poll")["speed"] == 0)
        chromium = playwright.chromium.launch(executable_path=browser, args=BROWSER_OPTIONS)
        tab = chromium.new_page(viewport=LAPTOP)
        tab.set_default_timeout(120_000)
        tab.goto(server.url)
        tab.wait_for_selector(".message.vote")
        tab.locator(".story").evaluate(HIDE_CUT_LINES)
        return tab.screenshot(animations="disabled")


def save(png: bytes, name: str) -> None:
    """Save a picture with 256 colours, which keeps it small."""
    with replace_atomically(PICTURES / name) as file:
        Image.open(BytesIO(png)).convert("RGB").quantize().save(file, "png", optimize=True)


def main() -> None:
    argparse.ArgumentParser("python -m tools.pictures", description=__doc__).parse_args()
    with TemporaryDirectory() as folder, chdir(folder):
        write_examples(ROOT / "README.md", Path())
        write_examples(ROOT / "docs" / "how-to" / "networks.md", Path())
        save(render(simswarm.run("rolling-update").plot("tasks").figure), "rolling-update.png")
        heartbeat = "cluster.dispatcher_heartbeat"
        table = simswarm.sweep("outage.yaml", seeds=10, grid={heartbeat: ["1s", "3s", "5s"]})
        save(render(table.plot("converged", kind="phases").figure), "convergence.png")
        save(render(table.plot("converged", by=heartbeat).figure), "convergence-by-heartbeat.png")
        write_examples(ROOT / "docs" / "how-to" / "sweep.md", Path())
        save(render(simswarm.sweep("capacity.yaml").plot(kind="grid").figure), "capacity.png")
        tradeoff = simswarm.sweep("release.yaml").plot(["update", "availability"], kind="tradeoff")
        save(render(tradeoff.figure), "tradeoff.png")
        browser = next(filter(None, map(shutil.which, BROWSERS)), None)
        if browser is None:
            print("the screenshots are kept as they are: install chromium to draw them")
            return
        page = simswarm.run("outage.yaml").view(at="45s").save(Path("outage.html"))
        save(screenshot(page, browser), "viewer.png")
        page = simswarm.run("shop.yaml").view(at="20s").save(Path("shop.html"))
        save(screenshot(page, browser, ".calls", TALL_WINDOW), "calls.png")
        save(screenshot_playground(browser), "playground.png")
        for name in PICTURED_DEMOS:
            save(screenshot_demo(name, browser), f"gallery-{name}.png")


if __name__ == "__main__":
    main()
