"""A Sphinx extension that adds the sidebar, and the links whose targets exist only on the site.

The sources can't contain either: the repository would show a table of contents as code, and the
links would be dead. The links are HTML, because Sphinx looks for the target of a Markdown link in
the sources.
"""

import re

from sphinx.application import Sphinx

from tools.site.repository import find_repository

FRONT_PAGE = "README"
GUIDES = {
    "docs/how-to/replay": "Crash a leader or partition the network, and repeat the run exactly.",
    "docs/how-to/testing": "Generate faults for Raft, and shrink a violation to its cause.",
    "docs/how-to/sweep": "Measure recovery over many seeds and settings.",
    "docs/how-to/teaching": "Give a class guided lessons, demos and exercises.",
    "docs/how-to/live": "Run the same control plane with real containers.",
}
"""The guide to each of the five uses, with its summary on the front page."""
SIDEBAR = {
    "Guides": list(GUIDES),
    "More": [
        "docs/gallery",
        "Tutorial <docs/tutorial>",
        "Index and reference <docs/README>",
        "Accuracy and limits <docs/limitations>",
        "CONTRIBUTING",
    ],
}
"""The pages that the sidebar always shows, by caption."""
SUBPAGES = {
    "docs/how-to/replay": ["pages", "networks", "deploy", "restore"],
    "docs/how-to/testing": ["hunting", "lab", "histories"],
    "docs/how-to/sweep": ["strategies", "experiments", "/docs/explanation/gossip"],
    "docs/how-to/teaching": [
        "playground",
        "lessons",
        "The Raft implementation </simswarm/swarm/raft/README>",
        "Notebook 1: Failover </notebooks/01-a-swarm-loses-its-leader>",
        "Notebook 2: Pending tasks </notebooks/02-why-does-my-task-wait>",
        "Notebook 3: Rolling updates </notebooks/03-patch-without-anybody-noticing>",
        "Notebook 4: Seeds and sweeps </notebooks/04-how-sure-am-i>",
        "Notebook 5: An autoscaler </notebooks/05-an-autoscaler>",
        "Notebook 6: A scheduler </notebooks/06-write-your-own-scheduler>",
        "Notebook 7: Convergence </notebooks/07-a-convergence-study>",
        "Notebook 8: Testing consensus </notebooks/08-is-my-raft-safe>",
    ],
    "docs/how-to/live": ["validate"],
    "docs/tutorial": ["how-to/audit", "how-to/serve"],
    "docs/README": [
        "simswarm's commands <reference/commands>",
        "reference/scenario-format",
        "reference/conditions",
        "reference/images",
        "reference/audit-checks",
        "reference/results",
        "trace-format",
        "reference/api",
        "reference/docker-cli",
        "reference/live",
        "reference/lab",
        "/SECURITY",
        "explanation/security",
        "reference/glossary",
    ],
    "docs/reference/api": [
        "api/simswarm",
        "api/records",
        "api/testing",
        "api/lab",
        "api/history",
        "api/raft",
        "api/gossip",
        "api/store",
    ],
    "docs/limitations": [
        "model-card",
        "explanation/surprising-behavior",
        "/results/README",
        "reference/sources",
    ],
    "results/README": ["*", "papers/*"],
    "CONTRIBUTING": [
        "ARCHITECTURE",
        "Gossip internals <simswarm/swarm/gossip/README>",
        "docs/contributing/style",
        "docs/contributing/recipes",
        "docs/contributing/tests",
        "docs/contributing/invariants",
        "docs/contributing/hunted-members",
        "docs/contributing/gossip-validation",
        "tools/README",
        "Running the benchmarks <tools/benchmarks/README>",
        "tools/fuzz/README",
        "tools/site/README",
        "tests/oracles/README",
        "tools/tla/README",
        "CHANGELOG",
    ],
}
"""The pages that the sidebar folds below another page, relative to that page.

Sphinx warns about a page that is neither here nor in `SIDEBAR`.
"""
PLAYGROUND_PICTURE = re.compile(r"^!\[.+\]\(docs/pictures/playground\.png\)$", re.MULTILINE)
PLAYGROUND_BUTTON = """\
<p class="playground"><a href="{root}play/index.html">Open the playground</a>
It runs in your browser, without an installation or an account.</p>"""
ELECTION = "play/index.html?lesson=failover&amp;step=7"
"""The step at which a swarm is running, and the visitor crashes its leader."""
FRONT_PAGE_INVITATION = f"""\
<p class="playground"><a href="{ELECTION}">Crash a leader</a>
<a href="play/index.html">Open the playground</a>
<a href="docs/gallery.html">Watch a demo</a></p>

The playground runs in your browser, without an installation or an account. At its prompt, type
`simswarm run outage.yaml` to watch the example below. To test your own stack, paste it into the
*Files* tab as `stack.yml`, and type `simswarm init stack.yml`."""
PLAYGROUND_GUIDES = ("docs/how-to/teaching", "docs/how-to/playground")
"""The pages that have the button below their title."""
GALLERY_ENTRY = re.compile(r"^- \[(?P<title>.+)\]\((?P<file>\S+)\) `(?P<name>\S+)`", re.MULTILINE)
GALLERY_PICTURE = re.compile(
    r"\[(?P<content>!\[[^]]+\]\(pictures/gallery-(?P<name>[\w-]+)\.png\)[^]]+)\]\([^)]+\)"
)


def format_toctree(pages: list[str], caption: str | None = None) -> str:
    """Return a table of contents that appears only in the sidebar."""
    options = [":glob:", ":hidden:"]
    if caption:
        options.append(f":caption: {caption}")
    return "\n".join(["", "```{toctree}", *options, "", *pages, "```", ""])


def add_sidebar(_app: Sphinx, page: str, source: list[str]) -> None:
    """Append a page's tables of contents."""
    if page == FRONT_PAGE:
        source[0] += "".join(format_toctree(pages, caption) for caption, pages in SIDEBAR.items())
    elif page in SUBPAGES:
        source[0] += format_toctree(SUBPAGES[page])


def link_playground(_app: Sphinx, page: str, source: list[str]) -> None:
    """Link the playground, which `make site` adds. The front page also lists the five uses."""
    if page in PLAYGROUND_GUIDES:
        button = PLAYGROUND_BUTTON.format(root="../" * page.count("/"))
        title, _, text = source[0].partition("\n")
        source[0] = f"{title}\n\n{button}\n{text}"
    elif page == FRONT_PAGE:
        # Sphinx fills an empty link with the title of its target.
        uses = "\n".join(f"- **[]({guide}.md).** {summary}" for guide, summary in GUIDES.items())
        picture = rf'<a href="{ELECTION}">\g<0></a>'
        parts = [FRONT_PAGE_INVITATION, picture, uses]
        source[0] = PLAYGROUND_PICTURE.sub("\n\n".join(parts), source[0])


def link_repository(_app: Sphinx, page: str, source: list[str]) -> None:
    """Link the repository from the instructions to clone it, and from the sidebar."""
    if page == FRONT_PAGE and (address := find_repository()):
        source[0] = source[0].replace("this repository", f"[this repository]({address})")
        source[0] += format_toctree([f"Source code <{address}>"])


def link_viewer_pages(_app: Sphinx, page: str, source: list[str]) -> None:
    """Link the gallery's titles and pictures to the pages that `tools.gallery` writes."""
    if page == "docs/gallery":
        entry = r'- <a href="gallery/\g<name>.html">\g<title></a> [`\g<name>`](\g<file>)'
        picture = r'<a href="gallery/\g<name>.html">\g<content></a>'
        source[0] = GALLERY_PICTURE.sub(picture, GALLERY_ENTRY.sub(entry, source[0]))


def setup(app: Sphinx) -> None:
    """Register the event handlers of this file."""
    app.connect("source-read", add_sidebar)
    app.connect("source-read", link_playground)
    app.connect("source-read", link_repository)
    app.connect("source-read", link_viewer_pages)
