"""Each example of a test in the README and the guides fails if what its name promises is false.

The pages' own tests check that the unchanged examples pass.
"""

from __future__ import annotations

import re
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

import pytest

from tests.paths import ROOT

README = "README.md"
TESTING = "docs/how-to/testing.md"
HUNTING = "docs/how-to/hunting.md"
SERVE = "docs/how-to/serve.md"
CODE_BLOCK = re.compile(r"^```(?:python|yaml)\n(.*?)^```", re.MULTILINE | re.DOTALL)
TEST_NAME = re.compile(r"^(?:def (?=test)|class (?=Test)|(?=Test\w* = ))(\w+)", re.MULTILINE)

CONFTEST = """
from hypothesis import Phase, settings
from simswarm.testing import profile

# Shrinking would take most of the time, and can't change the outcome.
profile.SETTINGS = settings(profile.SETTINGS, phases=[Phase.generate], database=None)
"""
PLANTED_BUG = """
import pytest
from simswarm.raft import Raft, quorum

@pytest.fixture(autouse=True, scope="module")
def plant_bug():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr({})
        yield
"""


class Case(NamedTuple):
    """An example of a test, a change that breaks it, and the failure that must follow."""

    page: str
    test: str
    change: str
    failure: str
    """A regular expression for the failure's message."""
    code: tuple[str, str] | None = None
    """A text of the example, and its replacement."""
    deploy: str | None = None
    """The replacement for the `deploy` section of the guide's stack."""
    bug: str | None = None
    """The arguments of `MonkeyPatch.setattr` that plant a bug in Raft."""


NEVER_RESTARTS = Case(
    TESTING,
    "test_web_recovers_from_random_crashes",
    "tasks on workers never restart",
    "CheckFailed.*it converges once healed",
    deploy="{replicas: 3, restart_policy: {condition: none}, "
    "placement: {constraints: [node.role == worker]}}",
)
ON_WORKERS = "placement: {constraints: [node.role == worker]"
DEFECTS_ON_WORKERS = [
    ("pinned", "NotConverged.*constraints", "{placement: {constraints: [node.hostname == w2]}}"),
    (
        "never restarted",
        "NotConverged.*Swarm doesn't restart it",
        "{restart_policy: {condition: none}, " + ON_WORKERS + "}}",
    ),
    (
        "restarted late",
        "NotConverged.*restart delay",
        "{restart_policy: {delay: 3m}, " + ON_WORKERS + "}}",
    ),
    (
        "no spare node",
        "NotConverged.*max replicas",
        "{replicas: 2, " + ON_WORKERS + ", max_replicas_per_node: 1}}",
    ),
]
CASES = [
    *(
        Case(
            page,
            "test_raft_is_safe",
            "one acknowledgement commits",
            "RaftCheckFailed",
            code=("managers=[1, 3, 5]", 'managers=[1, 3, 5], mutant="R20"'),
        )
        for page in (README, TESTING)
    ),
    Case(
        TESTING,
        "test_raft_is_safe",
        "a follower reports one entry too many as applied",
        "is ahead of its log",
        bug='Raft, "applied", property(lambda r: r.log.applied + (r.leader not in (0, r.id)))',
    ),
    Case(
        TESTING,
        "test_pre_vote_saves_terms",
        "pre-vote stays off",
        r"assert (\d+) < \1\b",
        code=('{"pre_vote": pre_vote}', '{"pre_vote": False}'),
    ),
    Case(
        TESTING,
        "test_commit_on_two",
        "the quorums don't intersect",
        "RaftCheckFailed",
        code=("commit=2, elect=4", "commit=2, elect=2"),
    ),
    Case(
        TESTING,
        "test_web_recovers_without_any_one_node",
        "the quorum is lost",
        "NotConverged.*leader",
        code=("managers=3, workers=2, seeds=2", "managers=2, workers=3, seeds=2"),
    ),
    Case(
        TESTING,
        "test_web_recovers_without_any_one_node",
        "tasks on managers never restart",
        "NotConverged.*web 2/3",
        deploy="{replicas: 3, restart_policy: {condition: none}, "
        "placement: {constraints: [node.role == manager]}}",
    ),
    *(
        Case(TESTING, "test_web_recovers_without_any_one_node", change, failure, deploy=deploy)
        for change, failure, deploy in DEFECTS_ON_WORKERS
    ),
    NEVER_RESTARTS,
    Case(
        TESTING,
        "test_a_leader_needs_a_majority",
        "two of five are a quorum",
        r"is not None\) == \(3 <= 2",
        bug='quorum, "majority", lambda voters: voters // 2',
    ),
    Case(
        TESTING,
        "test_web_survives_one_crash_at_a_time",
        "one replica",
        "assert 0 >= 1",
        deploy="{replicas: 1}",
    ),
    Case(
        TESTING,
        "test_web_survives_one_crash_at_a_time",
        "a release stops all replicas at once, inside advance",
        "assert 0 >= 1",
        code=(
            "self.swarm.crash(node)",
            'self.swarm.docker("service update -d --force web")\n'
            '            self.swarm.advance("60s")',
        ),
        deploy="{replicas: 3, update_config: {parallelism: 0}, " + ON_WORKERS + "}}",
    ),
    Case(
        SERVE,
        "test_a_dead_worker_is_reported",
        "the tool misses the node",
        r"assert \[\] == \['w1'\]",
        code=('== "down"', '== "dead"'),
    ),
    Case(
        SERVE,
        "test_scaling_sends_one_update",
        "two updates",
        "too many values to unpack",
        code=(".scale(6)", '.scale(5); client.services.get("web").scale(6)'),
    ),
    Case(
        SERVE,
        "test_a_tool_that_polls_sees_its_tasks_start",
        "no node is eligible",
        r"assert [\d.]+ < 60",
        code=('name="web")', 'name="web", constraints=["node.labels.missing == true"])'),
    ),
    Case(
        SERVE,
        "test_a_node_has_been_down_for_minutes",
        "no crash",
        r"assert \[\] == \['w1'\]",
        code=('docker_swarm.inject({"crash": "w1"})', "pass"),
    ),
    Case(
        SERVE,
        "test_a_node_has_been_down_for_minutes",
        "a late crash",
        "> datetime.timedelta",
        code=(
            'inject({"crash": "w1"})\n    docker_swarm.advance("6m")',
            'inject({"crash": "w1", "at": "5m"})\n    docker_swarm.advance("6m")',
        ),
    ),
    Case(
        SERVE,
        "test_a_lost_response_hides_a_write_that_took_effect",
        "the request is lost",
        r"assert \[\] == \['key'\]",
        code=('when="after"', 'when="before"'),
    ),
    Case(
        SERVE,
        "test_the_second_list_fails",
        "only the third list fails",
        "DID NOT RAISE",
        code=("skip=1", "skip=2"),
    ),
]
FAIL_ON_THEIR_PAGE = {
    (TESTING, "test_no_leader_succeeds_itself"),
    (TESTING, "test_membership"),
    (TESTING, "test_elect_with_two"),
}


def read_blocks(page: str) -> list[str]:
    return CODE_BLOCK.findall((ROOT / page).read_text("utf-8"))


def replace_text(text: str, old: str, new: str) -> str:
    assert old in text, f"the example no longer contains {old!r}"
    return text.replace(old, new)


def write_case(case: Case, folder: Path, name: str) -> str:
    """Write the changed example as a module with its own stack file, and return the test's id."""
    blocks = read_blocks(case.page)
    if case.page == SERVE:  # This guide's blocks are parts of one file.
        code = "\n".join(blocks)
    else:
        [code] = [block for block in blocks if case.test in TEST_NAME.findall(block)]
    if case.code is not None:
        code = replace_text(code, *case.code)
    if case.bug is not None:
        code += PLANTED_BUG.format(case.bug)
    [stack] = [block for block in read_blocks(TESTING) if block.startswith("# stack.yml")]
    if case.deploy is not None:
        stack = replace_text(stack, "{replicas: 3}", case.deploy)
    (folder / f"{name}.yml").write_text(stack, "utf-8")
    (folder / f"{name}.py").write_text(code.replace("stack.yml", f"{name}.yml"), "utf-8")
    return f"{name}.py::{case.test}"


def run_cases(cases: list[Case], folder: Path, seed: int) -> dict[Case, list[str]]:
    """Run the cases in one pytest process, and return each run's failure, or "" for a pass."""
    named = {f"test_case_{number}": case for number, case in enumerate(cases)}
    tests = [write_case(case, folder, name) for name, case in named.items()]
    (folder / "conftest.py").write_text(CONFTEST)
    options = ["--junitxml=report.xml", "--simswarm-save=none", f"--hypothesis-seed={seed}"]
    command = [sys.executable, "-m", "pytest", "--tb=line", *options, *tests]
    process = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    assert process.returncode in (0, 1), process.stdout + process.stderr
    messages: dict[Case, list[str]] = {case: [] for case in cases}
    for test in ElementTree.parse(folder / "report.xml").iter("testcase"):
        failure = test.find("failure")
        message = "" if failure is None else failure.attrib["message"]
        messages[named[test.attrib["classname"]]].append(message)
    return messages


def has_failed(case: Case, messages: list[str]) -> bool:
    """Return True if the example has failed for the expected reason, with each of its seeds."""
    return bool(messages) and all(re.search(case.failure, text, re.DOTALL) for text in messages)


def test_every_example_of_a_test_is_broken_here_or_fails_on_its_page():
    examples = {
        (page, test)
        for page in (README, TESTING, HUNTING, SERVE)
        for block in read_blocks(page)
        for test in TEST_NAME.findall(block)
    }
    assert examples == {(case.page, case.test) for case in CASES} | FAIL_ON_THEIR_PAGE


@pytest.mark.slow
def test_every_broken_example_fails_for_the_expected_reason(tmp_path):
    # This test isn't parametrized, because each parallel worker would repeat the process.
    unexpected = [
        f"{case.page}: {case.test} ({case.change}): expected {case.failure!r}, found {messages}"
        for case, messages in run_cases(CASES, tmp_path, seed=1).items()
        if not has_failed(case, messages)
    ]
    assert not unexpected, "\n".join(unexpected)


@pytest.mark.soak
def test_the_generated_example_tells_a_stack_that_never_restarts_from_a_sound_one(tmp_path):
    deploy = replace_text(str(NEVER_RESTARTS.deploy), "condition: none", "condition: any")
    sound = NEVER_RESTARTS._replace(change="tasks on workers restart", deploy=deploy)
    missed = []
    for seed in range(20):
        messages = run_cases([NEVER_RESTARTS, sound], tmp_path, seed)
        assert messages[sound] == [""], f"seed {seed}"
        if not has_failed(NEVER_RESTARTS, messages[NEVER_RESTARTS]):
            missed.append(seed)
    print(f"missed with the seeds {missed}")
    assert len(missed) <= 1
