"""Puts heading, data, script and style together as one HTML file.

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

from simswarm.files.userfiles import refuse_inputs, write_file
from simswarm.scenario.guesses import guess_lines
from simswarm.swarm.base.printable import printable
from simswarm.swarm.base.words import plural

_FOLDER = Path(__file__).parent


@dataclass(frozen=True)
class Check:
    """The verdict on an expectation or invariant, and its time in seconds."""

    verdict: str
    text: str
    at: float | None = None


@dataclass(frozen=True)
class Heading:
    """The top of a page. Empty fields are left out."""

    name: str
    title: str = ""
    verdict: str = ""
    """`pass`, `fail` or `undecided`."""
    summary: str = ""
    """The reason for the verdict."""
    command: str = ""
    """The command that repeats the run."""
    not_modelled: Sequence[str] = ()
    question: str = ""
    look_for: str = ""
    checks: Sequence[Check] = ()
    notes: Sequence[str] = ()
    code: str = ""
    """A Python test that repeats the run, where no command does."""
    guesses: Sequence[str] = ()
    """As in a result's `guessed_inputs`."""
    input_files: Sequence[Path] = ()
    """The files that the run was made from. They aren't shown."""


@dataclass(frozen=True, repr=False)
class Page:
    """A complete HTML document. A notebook shows it in the cell."""

    html: str
    input_files: Sequence[Path] = ()
    """The files that the page was made from, which `save` refuses to overwrite."""

    def save(self, path: str | Path) -> Path:
        """Write the page to a file, and return its path."""
        path = Path(path)
        refuse_inputs(path, inputs=self.input_files)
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


def make_page(
    headings: Sequence[Heading], data: Mapping[str, object], plain: Iterable[str]
) -> Page:
    """Return a page. `data` is for the script; `plain` lines are shown where scripts are off."""
    script, style, policy = _read("page.js"), _read("page.css"), content_policy()
    payload = json.dumps(data, separators=(",", ":"), allow_nan=False).replace("<", "\\u003c")
    title = " and ".join(heading.name for heading in headings)
    html = f"""{html_head(title, policy, style)}
<body>
<header>{"".join(map(_heading, headings))}</header>
<noscript><p>Allow scripts to move through this run.</p>{_items(map(html_text, plain))}</noscript>
<svg id="symbols" aria-hidden="true"><marker id="head" viewBox="0 0 8 8" refX="15" refY="4"
 markerUnits="userSpaceOnUse" markerWidth="8" markerHeight="8" orient="auto">
<path d="M0 0L8 4L0 8z"/></marker></svg>
<script type="application/json" id="data">{payload}</script>
<script>{script}</script>
</body>
</html>
"""
    return Page(html, [file for heading in headings for file in heading.input_files])


def html_head(title: str, policy: str, style: str) -> str:
    """Return the beginning of a page, up to the end of its head."""
    return f"""<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="{policy}">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{html_text(title)} · simswarm</title>
<style>{style}</style>
</head>"""


def content_policy(script: str = "", style: str = "") -> str:
    """Return a policy that allows the viewer's script and style, and those of a page around it."""
    scripts = " ".join(map(_hash, filter(None, (_read("page.js"), script))))
    styles = " ".join(map(_hash, filter(None, (_read("page.css"), style))))
    return (
        f"default-src 'none'; script-src {scripts}; style-src {styles}; "
        "base-uri 'none'; form-action 'none'"
    )


def _read(name: str) -> str:
    return (_FOLDER / name).read_text("utf-8")


def _heading(heading: Heading) -> str:
    """Return a heading as HTML. Class `answer` marks the parts that predicting hides."""
    parts = [f"<h1>{html_text(heading.name)} <span>{html_text(heading.title)}</span></h1>"]
    verdict = f"{_badge(heading.verdict)} {html_text(heading.summary)}"
    details = [*map(_check, heading.checks), *map(html_text, heading.notes)]
    if heading.guesses:
        verdict += f' <span class="guessed">{plural(len(heading.guesses), "guessed input")}</span>'
        details += [
            f'<b class="guessed">guess</b> <code>{html_text(line)}</code>'
            for line in guess_lines(heading.guesses)
        ]
    if details:
        parts.append(
            f'<details class="verdict answer"><summary>{verdict}</summary>'
            f"{_items(details)}</details>"
        )
    elif verdict.strip():
        parts.append(f'<p class="verdict answer">{verdict}</p>')
    facts = (
        ("Repeat", "command", html_text(heading.command)),
        ("Not modelled", "limits", _prose("; ".join(heading.not_modelled))),
        ("Question", "question", _prose(heading.question)),
        ("Look for", "answer", _prose(heading.look_for)),
    )
    rows = "".join(
        f'<div class="{kind}"><dt>{label}</dt><dd>{text}</dd></div>'
        for label, kind, text in facts
        if text
    )
    if heading.code:
        parts.append(
            '<details class="code"><summary>Repeat this run as a Python test</summary>'
            f'<pre tabindex="0">{html_text(heading.code)}</pre></details>'
        )
    return f"<div>{''.join(parts)}<dl>{rows}</dl></div>"


def _check(check: Check) -> str:
    link = "" if check.at is None else f' <a href="#t={check.at:.9f}">at {check.at:.1f} s</a>'
    return f"{_badge(check.verdict)} {html_text(check.text)}{link}"


def _badge(verdict: str) -> str:
    return (
        f'<b class="badge {html_text(verdict)}">{html_text(verdict.upper())}</b>' if verdict else ""
    )


def _items(items: Iterable[str]) -> str:
    return f"<ul>{''.join(f'<li>{item}</li>' for item in items)}</ul>"


def html_text(text: str) -> str:
    """Return a text in a form that is never read as markup."""
    return escape(printable(text))


def _prose(text: str) -> str:
    return re.sub("`([^`]+)`", r"<code>\1</code>", html_text(text))


def _hash(source: str) -> str:
    return f"'sha256-{b64encode(sha256(source.encode()).digest()).decode()}'"
