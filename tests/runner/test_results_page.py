"""Check `docs/reference/results.md` against the result of a real run."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path

import simswarm

PAGE = Path(__file__).parents[2] / "docs/reference/results.md"
ROWS = re.findall(r"^\| `([\w.\[\]]+)` \| ([^|]+) \| [^|]+ \|$", PAGE.read_text(), re.MULTILINE)
KEYED_BY_NAME = (
    "marks",
    "nodes",
    "nodes.NAME.labels",
    "raft.managers",
    "services",
    "traffic[].errors",
    "traffic[].answered_by",
)
SCENARIO = """
simswarm: 1
name: all-keys
until: 45s
x-digest: sha256:0000000000000000000000000000000000000000000000000000000000000000
cluster: {managers: 1, workers: 2, zones: [a, b]}
stack:
  services:
    db:
      image: postgres
      ports: ["80:80"]
      volumes: ["data:/data"]
      deploy: {placement: {constraints: [node.role == worker]}}
    migrate: {image: migrate, deploy: {mode: replicated-job}}
  volumes: {data: {}}
images:
  migrate: {exit: {after: 1s, code: 0}}
traffic:
  - {to: db, rate: 1/s}
events:
  - {at: 10s, id: move, drain: running(db)}
  - {when: services.db.running == 2, note: never fires}
nemesis: {between: 30s..35s, every: 2s, pick: [slow], for: 1s}
expect:
  - converged: {after: move, within: 30s}
  - {eventually: services.db.running == 2, after: move, within: 1h}
"""


def list_keys(value: object, path: str = "") -> Iterator[str]:
    """Yield the paths of all nested keys, in the notation of the page."""
    if path == "nemesis.events":  # The scenario format documents the keys of events.
        return
    if isinstance(value, list):
        for element in value:
            yield from list_keys(element, f"{path}[]")
    elif isinstance(value, dict):
        for key, child in value.items():
            name = "NAME" if path in KEYED_BY_NAME else key
            child_path = f"{path}.{name}".removeprefix(".")
            if name != "NAME" or not isinstance(child, dict):
                yield child_path
            yield from list_keys(child, child_path)


def test_the_page_lists_exactly_the_keys_of_a_result(tmp_path):
    path = tmp_path / "all-keys.yaml"
    path.write_text(SCENARIO)
    keys = set(list_keys(json.loads(json.dumps(simswarm.run(path).result))))
    assert keys - {key for key, _ in ROWS} == set()

    # The run has neither violations nor live nodes. It must have all other mandatory keys.
    mandatory = {key for key, kind in ROWS if "optional" not in kind}
    absent = ("live.", "invariants[].violations[].")
    assert {key for key in mandatory - keys if not key.startswith(absent)} == set()
