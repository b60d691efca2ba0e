"""Build the playground that needs no server: python -m tools.site [--lessons DIR]."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path
from urllib.parse import quote

from simswarm.play.lessons import load_lesson
from simswarm.swarm.base.errors import SimswarmError
from tools.site.build import ROOT, build_playground, measure_download
from tools.site.course import find_lesson_files
from tools.site.downloads import BuildError


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.site", description=__doc__)
    parser.add_argument("--lessons", type=Path, help="a directory with NAME.yaml and files/")
    parser.add_argument("--out", type=Path, default=ROOT / "build/site/play")
    arguments = parser.parse_args()
    try:
        build_playground(arguments.out, arguments.lessons)
    except (BuildError, SimswarmError) as error:
        sys.exit(f"error: {error}")
    size = measure_download(arguments.out)
    print(f"wrote {arguments.out / 'index.html'} ({size / 1e6:.1f} MB compressed)")
    if arguments.lessons is not None:
        for path in find_lesson_files(arguments.lessons):
            lesson = load_lesson(str(path))
            print(f"  {lesson.title}: {arguments.out.name}/index.html?lesson={quote(lesson.name)}")


if __name__ == "__main__":
    main()
