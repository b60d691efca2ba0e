"""Compare the shipped scenarios with their pinned results (`digests.json`) and `stories/`.

    python -m tests.digests [FILE…]    compare all scenarios, or the given ones
    python -m tests.digests --update   pin the current results and stories

A refactoring must leave every result unchanged. A deliberate change of behavior must raise the
model version, so `--update` refuses to replace a result that was pinned under the current number.
Add `--force` if the scenario itself was edited, or if only the wording of a trace record changed.
A story may change without a new model version; review it with `git diff tests/stories`.

`tests/determinism.py` makes the same comparison with the runs that it needs anyway.
"""

from __future__ import annotations

import argparse
import difflib
import sys
from collections.abc import Iterable, Mapping
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import msgspec

from simswarm.report.story.lines import Line
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.model_version import MODEL_VERSION
from tests.paths import ROOT, use_fixed_key

PINNED = ROOT / "tests" / "digests.json"
STORIES = ROOT / "tests" / "stories"
STORY_HINT = "If the new story is right, run `python -m tests.digests --update`."
HINT = (
    "If the change is intended, raise MODEL_VERSION in simswarm/swarm/base/model_version.py and "
    "run `python -m tests.digests --update`. If you edited the scenario, add `--force` instead."
)


class Result(msgspec.Struct, frozen=True):
    """The pinned part of a run's result."""

    verdict: str
    digest: str
    trace_digest: str


class Baseline(msgspec.Struct, frozen=True):
    """The contents of `digests.json`."""

    model_version: int
    scenarios: dict[str, Result]


def shipped() -> list[str]:
    """Return the path of every scenario in the repository."""
    return sorted(str(path.relative_to(ROOT)) for path in (ROOT / "scenarios").rglob("*.yaml"))


def read_baseline() -> Baseline:
    return msgspec.json.decode(PINNED.read_bytes(), type=Baseline)


def run_scenario(file: str) -> tuple[Result, str]:
    """Run a shipped scenario, and return its result and its story."""
    run = play(load_scenario(ROOT / file, {"x-trace": "normal"}, runnable=True))
    return msgspec.convert(run.result, Result), format_story(run._story_lines())


def format_story(lines: Iterable[Line]) -> str:
    return "".join(f"{line.time:>9}  {line.text}\n" for line in lines)


def get_story_path(file: str) -> Path:
    """Return the path of the file with a shipped scenario's expected story."""
    return STORIES / Path(file).relative_to("scenarios").with_suffix(".txt")


def describe_story_changes(stories: Mapping[str, str]) -> list[str]:
    """Return a unified diff for each scenario whose story differs from the expected one."""
    diffs = []
    for file, story in stories.items():
        path = get_story_path(file)
        expected = path.read_text(encoding="utf-8") if path.exists() else ""
        if story != expected:
            old, new = expected.splitlines(keepends=True), story.splitlines(keepends=True)
            diffs.append("".join(difflib.unified_diff(old, new, str(path.relative_to(ROOT)), file)))
    return diffs


def describe_changes(baseline: Baseline, results: Mapping[str, Result]) -> list[str]:
    """Return one line for each pinned scenario whose result differs from the baseline."""
    lines = []
    for file, result in results.items():
        pinned = baseline.scenarios.get(file)
        if pinned is None or pinned == result:
            continue
        changed_fields = [
            field
            for field in Result.__struct_fields__
            if getattr(pinned, field) != getattr(result, field)
        ]
        lines.append(f"CHANGED  {file}: {', '.join(changed_fields)}")
    return lines


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("files", nargs="*", help="all shipped scenarios by default")
    parser.add_argument("--update", action="store_true", help="pin the current results")
    parser.add_argument(
        "--force", action="store_true", help="replace results of the same model version"
    )
    options = parser.parse_args()
    baseline, all_files = read_baseline(), shipped()
    files = options.files or all_files
    for file in files:
        if file not in all_files:
            parser.error(f"{file} is not a shipped scenario; expected a path like {all_files[0]}")
        if file not in baseline.scenarios and not options.update:
            parser.error(f"{file} is not pinned yet; add --update")
    if options.update and baseline.model_version != MODEL_VERSION:
        files = all_files  # A new model version must not vouch for old results.

    print(f"Running {len(files)} scenarios", flush=True)
    with ProcessPoolExecutor(2) as processes:
        outputs = dict(zip(files, processes.map(run_scenario, files), strict=True))
    results = {file: result for file, (result, _) in outputs.items()}
    stories = {file: story for file, (_, story) in outputs.items()}
    changes, diffs = describe_changes(baseline, results), describe_story_changes(stories)
    print(*diffs, *changes, sep="\n")
    print(f"{len(changes)} results and {len(diffs)} stories of {len(files)} changed")
    may_change = options.update and (options.force or baseline.model_version < MODEL_VERSION)
    if changes and not may_change:
        print(HINT)
        return 1
    if diffs and not options.update:
        print(STORY_HINT)
        return 1
    if options.update:
        for file, story in stories.items():
            path = get_story_path(file)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(story, encoding="utf-8")
        known = baseline.scenarios | results
        updated = Baseline(
            MODEL_VERSION, {file: known[file] for file in all_files if file in known}
        )
        PINNED.write_bytes(msgspec.json.format(msgspec.json.encode(updated)) + b"\n")
    return 0


if __name__ == "__main__":
    use_fixed_key()
    sys.exit(main())
