"""Assembles the viewer's heading, data, script and stylesheet into a single HTML file.

Invariants:
    I1. Text from a run is never markup: it is escaped here, and the script creates only text nodes.
    I2. The content security policy allows the page's own script and style, and nothing else.
    I3. Equal runs give equal pages.
"""

from __future__ import annotations

import json
import re
from base64 import b64encode
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from html import escape
from pathlib import Path
from urllib.parse import quote

from simswarm.files.userfiles import refuse_overwriting_inputs, write_file
from simswarm.printable import printable
from simswarm.swarm.base.words import plural

_ASSET_DIRECTORY = Path(__file__).parent / "assets"
_SCRIPTS = (
    "dom.js",
    "cards.js",
    "run_view.js",
    "call_graph.js",
    "timeline.js",
    "site_table.js",
    "swarm_page.js",
    "raft_page.js",
    "main.js",
)
_WORST_FIRST = ("fail", "undecided", "pass")
_SYMBOLS = """\
<svg id="symbols" aria-hidden="true"><marker id="head" viewBox="0 0 8 8" refX="15" refY="4"
 markerUnits="userSpaceOnUse" markerWidth="8" markerHeight="8" orient="auto">
<path d="M0 0L8 4L0 8z"/></marker></svg>"""


@dataclass(frozen=True)
class Check:
    """The verdict on an expectation, an invariant or a premise."""

    verdict: str
    text: str
    at: float | None = None
    """The moment that shows the verdict, in seconds."""
    phases: str | None = None
    """The line that divides the measured time into phases."""
    flow: str | None = None
    """The flow whose requests fail at that moment."""
    name: str = ""
    service: str | None = None
    """The service that an expectation is about."""
    kind: str = ""
    """An expectation's key in the scenario, such as `data_kept`."""


@dataclass(frozen=True)
class Heading:
    """The header of a page. Empty fields are omitted."""

    name: str
    title: str = ""
    verdict: str = ""
    """`pass`, `fail` or `undecided`."""
    summary: str = ""
    """The reason for the verdict."""
    hints: Sequence[str] = ()
    """The remedies for a run that didn't pass."""
    command: str = ""
    """The command that repeats the run."""
    not_modelled: Sequence[str] = ()
    question: str = ""
    look_for: str = ""
    checks: Sequence[Check] = ()
    notes: Sequence[str] = ()
    """Further facts, which are listed with the checks."""
    warnings: Sequence[str] = ()
    """The notes that qualify the verdict, which are shown without a click."""
    code: str = ""
    """A Python test that reproduces the run, for runs that no command can reproduce."""
    assumptions: Sequence[str] = ()
    """The model's assumptions, in the format of a result's `assumptions`."""
    input_files: Sequence[Path] = ()
    """The run's input files, such as its scenario. They are not displayed on the page."""


@dataclass(frozen=True, repr=False)
class Page:
    """A self-contained HTML page, which can be saved to a file or displayed in a notebook."""

    html: str
    input_files: Sequence[Path] = ()
    """The source files of the page's data. `save` refuses to overwrite them."""

    def save(self, path: str | Path) -> Path:
        """Write the page to a file, and return its path."""
        path = Path(path)
        refuse_overwriting_inputs(path, inputs=self.input_files)
        write_file(path, self.html.encode(errors="replace"))
        return path

    def __repr__(self) -> str:
        return f"<Page of {len(self.html) // 1000} kB; save('run.html') writes it>"

    def _repr_html_(self) -> str:
        return (
            '<iframe title="simswarm" sandbox="allow-scripts" width="100%" height="820" '
            f'style="border:1px solid #8886;border-radius:8px" '
            f'srcdoc="{escape(self.html)}"></iframe>'
        )


@dataclass(frozen=True)
class HostPage:
    """A served page that embeds the viewer, and its `Content-Security-Policy` header."""

    html: str
    policy: str


def build_host_page(
    *, title: str, body: str, script: str, style: str, has_worker: bool = False
) -> HostPage:
    """Build a page whose own script uses the viewer's `RunView` and `Timeline`.

    The page may connect to its own origin, and no other page may frame it.

    Args:
        title: The title of the page.
        body: The HTML of the page's body. It must not contain text from a run.
        script: The JavaScript that runs after the viewer's.
        style: The CSS that applies after the viewer's.
        has_worker: Whether the page starts a worker from a blob. Such a worker inherits the
            policy, and may load scripts and WebAssembly from the page's origin.
    """
    sources = ("'self'", "'wasm-unsafe-eval'") if has_worker else ()
    policy = f"{build_content_security_policy(script, style, sources)}; connect-src 'self'"
    if has_worker:
        # Firefox also checks the modules that a worker imports against `worker-src`.
        policy += "; worker-src blob: 'self'"
    html = f"""{render_html_head(title, policy, _read_asset("page.css"), style)}
<body>
{body}
{_SYMBOLS}
<script>{_build_script()}</script>
<script>{script}</script>
</body>
</html>
"""
    # Browsers accept `frame-ancestors` only in a header.
    return HostPage(html, f"{policy}; frame-ancestors 'none'")


def make_page(
    headings: Sequence[Heading], data: Mapping[str, object], plain: Iterable[str]
) -> Page:
    """Build the viewer's HTML page.

    `data` is embedded for the page's JavaScript. The `plain` lines are shown if JavaScript is
    disabled.
    """
    script = _build_script()
    style = _read_asset("page.css")
    policy = build_content_security_policy()
    payload = json.dumps(data, separators=(",", ":"), allow_nan=False).replace("<", "\\u003c")
    title = " and ".join(heading.name for heading in headings)
    fallback = _render_list(map(escape_html, plain))
    html = f"""{render_html_head(title, policy, style)}
<body>
<header>{"".join(map(_render_heading, headings))}</header>
<noscript><p>Enable JavaScript to explore this run.</p>{fallback}</noscript>
{_SYMBOLS}
<script type="application/json" id="data">{payload}</script>
<script>{script}</script>
</body>
</html>
"""
    return Page(html, [file for heading in headings for file in heading.input_files])


def render_html_head(title: str, policy: str, *styles: str) -> str:
    """Return the beginning of a page, up to the end of its head."""
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="{policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{escape_html(title)} · simswarm</title>
{"".join(f"<style>{style}</style>" for style in styles if style)}
</head>"""


def build_content_security_policy(
    script: str = "", style: str = "", script_sources: Sequence[str] = ()
) -> str:
    """Return a content security policy for the viewer, plus optional extra scripts and a style."""
    hashes = map(_compute_csp_hash, filter(None, (_build_script(), script)))
    scripts = " ".join([*hashes, *script_sources])
    styles = " ".join(map(_compute_csp_hash, filter(None, (_read_asset("page.css"), style))))
    return (
        f"default-src 'none'; script-src {scripts}; style-src {styles}; "
        "base-uri 'none'; form-action 'none'"
    )


def _build_script() -> str:
    """Concatenate the viewer's scripts, which share the global scope."""
    return "\n".join(['"use strict";', *map(_read_asset, _SCRIPTS)])


def _read_asset(name: str) -> str:
    return (_ASSET_DIRECTORY / name).read_text("utf-8")


def _render_heading(heading: Heading) -> str:
    """Render a heading as HTML. The class `answer` marks the parts hidden in prediction mode."""
    title = f'<span class="answer">{escape_html(heading.title)}</span>'
    parts = [f"<h1>{escape_html(heading.name)} {title}</h1>"]
    verdict = f"{_render_badge(heading.verdict)} {_render_prose(heading.summary)}"
    checks = sorted(heading.checks, key=lambda check: _WORST_FIRST.index(check.verdict))
    details = [*map(_render_check, checks), *map(escape_html, heading.notes)]
    if heading.assumptions:
        verdict += (
            f' <span class="assumed">{plural(len(heading.assumptions), "assumed input")}</span>'
        )
        details += [
            f'<b class="assumed">assumed</b> <code>{escape_html(line)}</code>'
            for line in heading.assumptions
        ]
    if details:
        parts.append(
            f'<details class="verdict answer"><summary>{verdict}</summary>'
            f"{_render_list(details)}</details>"
        )
    elif verdict.strip():
        parts.append(f'<p class="verdict answer">{verdict}</p>')
    facts = (
        *(("Hint", "hint answer", _render_prose(hint)) for hint in heading.hints),
        *(("Note", "answer", _render_prose(warning)) for warning in heading.warnings),
        ("Repeat", "command", escape_html(heading.command)),
        ("Not modelled", "limits answer", _render_prose("; ".join(heading.not_modelled))),
        ("Question", "question", _render_prose(heading.question)),
        ("Explanation", "answer", _render_prose(heading.look_for)),
    )
    rows = "".join(
        f'<div class="{kind}"><dt>{label}</dt><dd>{text}</dd></div>'
        for label, kind, text in facts
        if text
    )
    if heading.code:
        parts.append(
            '<details class="code"><summary>Repeat this run as a Python test</summary>'
            f'<pre tabindex="0">{escape_html(heading.code)}</pre></details>'
        )
    return f"<div>{''.join(parts)}<dl>{rows}</dl></div>"


def _render_check(check: Check) -> str:
    link = ""
    if check.at is not None:
        address = f"#t={check.at:.9f}&amp;subject={quote(check.name, errors='replace')}"
        link = f' <a class="jump" href="{address}">Go to {check.at:.1f} s</a>'
    phases = "" if check.phases is None else f"<br>{escape_html(check.phases)}"
    return f"{_render_badge(check.verdict)} {_render_prose(check.text)}{link}{phases}"


def _render_badge(verdict: str) -> str:
    if not verdict:
        return ""
    return f'<b class="badge {escape_html(verdict)}">{escape_html(verdict.upper())}</b>'


def _render_list(items: Iterable[str]) -> str:
    return f"<ul>{''.join(f'<li>{item}</li>' for item in items)}</ul>"


def escape_html(text: str) -> str:
    """Escape a string for HTML, so that it is never interpreted as markup."""
    return escape(printable(text))


def _render_prose(text: str) -> str:
    return re.sub("`([^`]+)`", r"<code>\1</code>", escape_html(text))


def _compute_csp_hash(source: str) -> str:
    return f"'sha256-{b64encode(sha256(source.encode()).digest()).decode()}'"
