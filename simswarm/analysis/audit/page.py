"""Writes a report as one HTML file, in which each finding opens its run at the moment of the fault.

Invariant: text from a stack is never markup, and the page allows only its own scripts and styles.
"""

from __future__ import annotations

from concurrent.futures import Executor
from html import escape
from pathlib import Path

from simswarm.analysis.audit.report import Entry, Report
from simswarm.analysis.audit.showing import group_lines, text
from simswarm.report.viewer import Page, swarm_page
from simswarm.report.viewer.page import content_policy, html_head, html_text
from simswarm.runner.executor import result_of
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_locked
from simswarm.swarm.base.time import Instant

_STYLE = """
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif; }
body { max-width: 90rem; margin: 1rem auto; padding: 0 1rem; }
details { border: 1px solid #8886; border-radius: 8px; margin: .5rem 0; padding: .5rem .8rem; }
summary { cursor: pointer; }
summary b { display: inline-block; width: 5.5em; text-transform: uppercase; }
pre { overflow-x: auto; }
iframe { width: 100%; height: 820px; border: 0; }
"""
# A run is loaded only when its finding is opened: the viewer measures its window at the start.
_SCRIPT = """
for (const finding of document.querySelectorAll("details.finding")) {
  finding.addEventListener("toggle", () => {
    const run = finding.querySelector("template");
    run?.replaceWith(run.content);
  });
}
"""


def audit_page(report: Report, folder: Path | None, pool: Executor) -> Page:
    """Run the scenario of each finding again, and return the page; `folder` has the scenarios."""
    jobs = [
        pool.submit(
            page_of_run,
            one.finding.scenario,
            one.finding.at,
            None if folder is None else folder / one.file_name,
        )
        for one in report.entries
    ]
    sections = [
        _section(one, result_of(job)) for one, job in zip(report.entries, jobs, strict=True)
    ]
    whole = "\n".join(text(report, folder))
    head = html_head(f"Audit of {report.name}", content_policy(_SCRIPT, _STYLE), _STYLE)
    return Page(f"""{head}
<body>
<h1>Audit of {html_text(report.name)}: {html_text(report.counts())}</h1>
{"".join(sections)}
<h2>The whole report</h2>
<pre>{html_text(whole)}</pre>
<script>{_SCRIPT}</script>
</body>
</html>
""")


def page_of_run(scenario: str, at: Instant, path: Path | None) -> str:
    """Run a finding's scenario in a worker, and return its page."""
    run = play(load_locked(scenario), views=True)
    run.command = "simswarm audit STACK --out DIR" if path is None else f"simswarm run {path}"
    return swarm_page(run.recording(), at=at).html


def _section(entry: Entry, run: str) -> str:
    finding, lines = entry.finding, "\n".join(group_lines([entry]))
    label = "accepted" if entry.accepted else finding.severity
    return (
        f'<details class="finding"><summary><b>{label}</b> {html_text(finding.message)}</summary>'
        f"<pre>{html_text(lines)}</pre><template>"
        f'<iframe title="the run" sandbox="allow-scripts" srcdoc="{escape(run)}"></iframe>'
        "</template></details>\n"
    )
