"""Assembles the HTML file of an audit from its sections and the runs of its findings."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from concurrent.futures import Executor
from pathlib import Path

from simswarm.audits.output.page.replay import replay_finding
from simswarm.audits.output.page.sections import Sections
from simswarm.audits.output.page.table import SITES_ANCHOR, get_anchor
from simswarm.audits.report import SITES_FILE, Report
from simswarm.audits.summary import Summary
from simswarm.parallel.executor import get_job_result
from simswarm.report.viewer import Page
from simswarm.report.viewer.page import build_content_security_policy, render_html_head
from simswarm.swarm.base.time import SECOND

MAX_REPLAYS = 40
"""The number of findings whose runs the page contains. The others get a `simswarm view` command."""
_ASSET = re.compile(r"(<style>.*?</style>|<script>.*?</script>)", re.DOTALL)


def render_audit_page(
    report: Report, summary: Summary, folder: Path | None, pool: Executor
) -> Page:
    """Rerun the scenarios of the findings, and return the report as an HTML page.

    `folder` is the directory of the saved scenarios, or None if they were not saved.
    """
    groups = (*summary.shown, *summary.tabulated)
    entries = [entry for group in groups for entry in group.entries][:MAX_REPLAYS]
    sites = None
    if report.sites is not None and report.sites.scenario:
        path = None if folder is None else folder / SITES_FILE
        at = round(next((turn["at"] for turn in report.sites.turns), 0) * SECOND)
        sites = pool.submit(replay_finding, report.sites.scenario, at, path)
    jobs = {
        entry.finding.key: pool.submit(
            replay_finding,
            entry.finding.scenario,
            entry.finding.at_ns,
            None if folder is None else folder / entry.file_name,
        )
        for entry in entries
    }
    replays = {key: get_job_result(job) for key, job in jobs.items()}
    pages = {get_anchor(entry): replays[entry.finding.key].html for entry in entries}
    runs = _pack_pages(pages | ({SITES_ANCHOR: get_job_result(sites).html} if sites else {}))
    script = _read_asset("page.js")
    style = _read_asset("page.css")
    policy = build_content_security_policy(script, style)
    return Page(f"""{render_html_head(f"Audit of {report.name}", policy, style)}
<body>
{Sections(report, summary, folder, replays).render()}
<script type="application/json" id="runs">{runs}</script>
<script>{script}</script>
</body>
</html>
""")


def _pack_pages(pages: Mapping[str, str]) -> str:
    """Return the pages as JSON in which the viewer's script and stylesheet occur only once.

    Each page is a list of indexes into a shared list of parts.
    """
    parts: dict[str, int] = {}
    indexes = {
        name: [parts.setdefault(part, len(parts)) for part in _ASSET.split(html)]
        for name, html in pages.items()
    }
    text = json.dumps({"parts": list(parts), "pages": indexes}, separators=(",", ":"))
    return text.replace("<", "\\u003c")


def _read_asset(name: str) -> str:
    return (Path(__file__).parent / name).read_text("utf-8")
