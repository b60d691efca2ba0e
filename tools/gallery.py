"""Writes a viewer page for each shipped demo into the documentation site.

    python -m tools.gallery build/site

`docs/gallery.md` lists the scenarios. On the site, `docs/navigation.py` links them to these pages.
"""

from __future__ import annotations

import argparse
from dataclasses import replace
from pathlib import Path

import simswarm
from simswarm.cli.show import format_run_command
from simswarm.report.story.story import Story
from simswarm.report.viewer.page import Page
from simswarm.scenario.shipped import list_shipped_scenarios
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.scenario import EventFired

SCENARIO_FOLDERS = ("teaching", "incidents")
ABOUT_THE_INITIAL_DEPLOY = ("missing-bind-folder", "placement", "wrong-constraint")
"""The demos whose outcome is already visible at their first event."""
NAVIGATION = """\
<nav><a href="../gallery.html">← All demos</a> · <a href="../../index.html">simswarm</a></nav>"""


def list_gallery_scenarios() -> dict[str, Path]:
    """Return the paths of the shipped demos by name."""
    shipped = list_shipped_scenarios()
    return {name: path for name, path in shipped.items() if path.parent.name in SCENARIO_FOLDERS}


def find_opening_time(run: simswarm.Run) -> float:
    """Return the time in seconds at which a demo poses its question.

    That is the first scenario event after the start, or the start if there is no such event or the
    question is about the initial deploy.
    """
    if run.scenario.name in ABOUT_THE_INITIAL_DEPLOY:
        return 0
    events = (
        record.t_ns for record in run.trace if isinstance(record, EventFired) and record.t_ns > 0
    )
    fired = next(events, 0)
    # The story tells a command only when the swarm has answered it, a moment later.
    told = (line.t for line in Story().tell(run.trace) if fired <= line.t < fired + SECOND)
    return next(told, fired) / SECOND


def build_page(name: str, run: simswarm.Run) -> Page:
    """Return the viewer page of a demo's run, with links to the rest of the site."""
    # By default, the page would tell the reader to replay a bundle that only this process has.
    run.command = format_run_command(name, "--seed", run.seed)
    page = run.view(at=find_opening_time(run), predict=True)
    return replace(page, html=page.html.replace("<body>", f"<body>\n{NAVIGATION}", 1))


def write_gallery(site: Path) -> None:
    """Simulate each demo, and save its page as `docs/gallery/NAME.html`."""
    folder = site / "docs" / "gallery"
    for name, path in list_gallery_scenarios().items():
        build_page(name, simswarm.run(path)).save(folder / f"{name}.html")


def main() -> None:
    parser = argparse.ArgumentParser("python -m tools.gallery", description=__doc__)
    parser.add_argument("site", type=Path, help="the directory of the built site")
    write_gallery(parser.parse_args().site)


if __name__ == "__main__":
    main()
