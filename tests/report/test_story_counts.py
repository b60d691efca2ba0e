"""The story's task counts follow the run's."""

import random
import re
from collections import Counter

import pytest

import simswarm
from simswarm.swarm.base.time import SECOND

COUNT_LINE = re.compile(r"web (\d+) -> (\d+) tasks?")
ALL_RUN_LINE = re.compile(r"(?:Swarm believes that )?(?:all (\d+) web tasks run|the web task runs)")


def write_scenario(deploy: str, events: list[str], until: int) -> str:
    return f"""\
simswarm: 1
cluster: {{managers: 1, workers: 2}}
stack: {{services: {{web: {{image: "web:1", deploy: {{{deploy}}}}}}}}}
events: [{", ".join(events)}]
until: {until}s
"""


def kill(at: int, target: str = "web.1") -> str:
    return f"{{at: {at}s, may_fail: true, container: {{target: {target}, exit: 137}}}}"


def generate_scenario(seed: int) -> str:
    rng = random.Random(seed)
    is_global = rng.random() < 0.2
    policy = rng.choice(["condition: none", "condition: any", "max_attempts: 1", "delay: 20s"])
    update = rng.choice(["monitor: 30s", "order: start-first", "delay: 12s"])
    mode = "mode: global" if is_global else f"replicas: {rng.randint(1, 4)}"
    events, at = [], 10
    for number in range(8):
        at += rng.choice([2, 4, 15, 40])
        node = rng.choice(["w1", "w2"])
        availability = rng.choice(["drain", "active"])
        choices = [
            *[kill(at, f"web.{node if is_global else rng.randint(1, 3)}")] * 3,
            f"{{at: {at}s, crash: {node}, for: {rng.choice([3, 40])}s}}",
            f"{{at: {at}s, docker: node update --availability {availability} {node}}}",
            f"{{at: {at}s, update: {{service: web, image: 'web:{number + 2}'}}}}",
        ]
        if not is_global:
            choices.append(f"{{at: {at}s, scale: {{web: {rng.randint(0, 5)}}}}}")
        events.append(rng.choice(choices))
    deploy = f"{mode}, restart_policy: {{{policy}}}, update_config: {{{update}}}"
    return write_scenario(deploy, events, at + rng.choice([3, 60]))


def list_running_counts(records) -> list[tuple[int, int, int]]:
    """Return the start, the end and the count of each period with a constant running count."""
    is_running, changes = {}, [(0, 0)]
    for record in records:
        if record.kind in ("task.state", "task.removed"):
            states = (record.get("to", None), record.get("desired", None))
            is_running[record.get("task")] = states == ("running", "running")
            if (count := sum(is_running.values())) != changes[-1][1]:
                changes.append((record.t_ns, count))
    ends = [t for t, _ in changes[1:]] + [records[-1].t_ns]
    return [(start, end, count) for (start, count), end in zip(changes, ends, strict=True)]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(40))
def test_count_lines_match_the_running_counts_of_the_trace(seed):
    run = simswarm.run(generate_scenario(seed))
    periods = list_running_counts(run.trace)
    stated = [(0, 0)]
    for line in run._story_lines():
        if match := COUNT_LINE.match(line.text):
            before, after = int(match[1]), int(match[2])
            assert before == stated[-1][1] != after, line
            assert (line.t, after) in [(start, count) for start, _, count in periods], line
            # Only counts that held for less than half a second may lie between the two.
            held = [
                count
                for start, end, count in periods
                if stated[-1][0] < start < line.t and end - start >= SECOND // 2
            ]
            assert not held or held[-1] == before, line
            stated.append((line.t, after))
        elif match := ALL_RUN_LINE.match(line.text):
            assert len(stated) == 1 or int(match[1] or 1) == stated[-1][1], line
            stated.append((line.t, int(match[1] or 1)))
    for start, end, count in periods:
        if end - start > 10 * SECOND:
            assert [told for t, told in stated if t <= start + SECOND][-1] == count, start
    assert stated[-1][1] == periods[-1][2]


@pytest.mark.slow
def test_each_task_that_is_not_restarted_is_counted_when_it_exits():
    deploy = "replicas: 3, restart_policy: {condition: none}"
    story = simswarm.run(write_scenario(deploy, [kill(20), kill(80, "web.2")], 100)).story()
    assert [line.strip() for line in story if "->" in line] == [
        "20.0s  web 3 -> 2 tasks: the exited task is not restarted",
        "80.0s  web 2 -> 1 task: the exited task is not restarted",
    ]


@pytest.mark.slow
def test_recoveries_from_faults_are_told_after_failures_are_no_longer_shown():
    events = [*map(kill, range(20, 160, 20)), "{at: 170s, crash: w1}"]
    lines = simswarm.run(write_scenario("replicas: 3", events, 220))._story_lines()
    assert Counter(line.text for line in lines)["all 3 web tasks run"] == 1 + len(events)


@pytest.mark.slow
def test_a_count_that_includes_the_containers_of_a_crashed_node_says_so():
    deploy = "replicas: 3, restart_policy: {condition: none}"
    events = ["{at: 20s, crash: w1}", kill(22, "web.w2")]
    lines = simswarm.run(write_scenario(deploy, events, 60))._story_lines()
    assert [line.text for line in lines if "->" in line.text] == [
        "web 3 -> 2 tasks: the exited task is not restarted "
        "(Swarm's count includes 1 stopped container)",
        "web 2 -> 1 task",
    ]


@pytest.mark.slow
def test_a_container_that_is_targeted_by_task_id_is_named_by_slot_and_node():
    records = simswarm.run(write_scenario("replicas: 1", [], 10)).trace
    task = [record for record in records if record.kind == "task.state"][-1]
    run = simswarm.run(write_scenario("replicas: 1", [kill(9, f"web.{task.get('task')}")], 10))
    sentence = f"container web.1 on {task.get('assigned')} exits with 137"
    assert sentence in [line.text for line in run._story_lines()]


@pytest.mark.slow
def test_the_story_reports_a_slot_that_an_update_refills():
    run = simswarm.run("""\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 3, restart_policy: {condition: none}}}
events:
  - {at: 5s, docker: node update --availability drain w1}
  - {at: 20s, update: {service: web, image: "web:2"}}
  - {at: 60s, scale: {web: 4}}
""")
    assert re.findall(r"web (\d -> \d) task", str(run.story())) == ["3 -> 2", "2 -> 3", "3 -> 4"]


@pytest.mark.slow
def test_tasks_that_were_not_restarted_are_reported_before_an_update_replaces_them():
    run = simswarm.run("""\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
images: {"web:1": {exit: {after: 20s, code: 1}}}
stack: {services: {web: {image: "web:1", deploy: {restart_policy: {condition: none}}}}}
events: [{at: 40s, update: {service: web, image: "web:2"}}]
""")
    assert re.findall(r"web (\d -> \d) task", str(run.story())) == ["1 -> 0", "0 -> 1"]
