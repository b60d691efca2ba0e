"""Writes a viewer page for each shipped lesson and incident into the documentation site.

    python -m tools.gallery build/docs

`docs/gallery.md` lists the scenarios. On the site, `docs/conf.py` links that list to these pages.
"""

from __future__ import annotations

import argparse
from pathlib import Path

import simswarm
from simswarm.cli.show import format_run_command
from simswarm.scenario.shipped import list_shipped_scenarios

SCENARIO_FOLDERS = ("teaching", "incidents")


def list_gallery_scenarios() -> dict[str, Path]:
    """Return the paths of the shipped lessons and incidents by name."""
    shipped = list_shipped_scenarios()
    return {name: path for name, path in shipped.items() if path.parent.name in SCENARIO_FOLDERS}


def write_gallery(site: Path) -> None:
    """Simulate each lesson and incident, and save its page as `docs/gallery/NAME.html`."""
    folder = site / "docs" / "gallery"
    for name, path in list_gallery_scenarios().items():
        run = simswarm.run(path)
        # By default, the page would tell the reader to replay a bundle that only this process has.
        run.command = format_run_command(name, "--seed", run.seed)
        run.view().save(folder / f"{name}.html")


def main() -> None:
    parser = argparse.ArgumentParser("python -m tools.gallery", description=__doc__)
    parser.add_argument("site", type=Path, help="the directory of the built site")
    write_gallery(parser.parse_args().site)


if __name__ == "__main__":
    main()
