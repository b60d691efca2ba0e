"""Writes an audit report as a single HTML file.

Each finding links to a view of its simulation run at the time of the fault.

Invariant: text from a stack is never markup, and the page allows only its own scripts and styles.
"""

from __future__ import annotations

from concurrent.futures import Executor
from html import escape
from pathlib import Path

from simswarm.analysis.audit.formatting import format_group, format_report
from simswarm.analysis.audit.report import Entry, Report
from simswarm.report.viewer import Page, build_swarm_page
from simswarm.report.viewer.page import build_content_security_policy, escape_html, render_html_head
from simswarm.runner.executor import get_job_result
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


def render_audit_page(report: Report, folder: Path | None, pool: Executor) -> Page:
    """Rerun the scenario of each finding, and return the report as an HTML page.

    `folder` is the directory of the saved scenarios, or None if they were not saved.
    """
    jobs = [
        pool.submit(
            render_run_page,
            entry.finding.scenario,
            entry.finding.at,
            None if folder is None else folder / entry.file_name,
        )
        for entry in report.entries
    ]
    sections = [
        _render_finding_section(entry, get_job_result(job))
        for entry, job in zip(report.entries, jobs, strict=True)
    ]
    full_report = "\n".join(format_report(report, folder))
    head = render_html_head(
        f"Audit of {report.name}", build_content_security_policy(_SCRIPT, _STYLE), _STYLE
    )
    return Page(f"""{head}
<body>
<h1>Audit of {escape_html(report.name)}: {escape_html(report.counts())}</h1>
{"".join(sections)}
<h2>Full report</h2>
<pre>{escape_html(full_report)}</pre>
<script>{_SCRIPT}</script>
</body>
</html>
""")


def render_run_page(scenario: str, at: Instant, path: Path | None) -> str:
    """Run the scenario that reproduces a finding, and return the run as an HTML page.

    This function runs in a worker process.
    """
    run = play(load_locked(scenario), views=True)
    run.command = "simswarm audit STACK --out DIR" if path is None else f"simswarm run {path}"
    return build_swarm_page(run.recording(), at=at).html


def _render_finding_section(entry: Entry, run: str) -> str:
    finding, lines = entry.finding, "\n".join(format_group([entry]))
    label = "accepted" if entry.accepted else finding.severity
    return (
        f'<details class="finding"><summary><b>{label}</b> {escape_html(finding.message)}</summary>'
        f"<pre>{escape_html(lines)}</pre><template>"
        f'<iframe title="the run" sandbox="allow-scripts" srcdoc="{escape(run)}"></iframe>'
        "</template></details>\n"
    )
