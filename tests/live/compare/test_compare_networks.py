"""Recorded names, gossip members and requests are compared; planted differences are caught."""

import gzip
import json
from dataclasses import replace

import pytest

from simswarm.live.compare.evaluation import MIN_SEEDS, compare
from simswarm.live.compare.network_facts import count_wrong_dns_records, extract_network_facts
from simswarm.live.compare.phases import Phase
from simswarm.live.validate.runs import simulate_in_process
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from tests.paths import DATA, ROOT
from tools.fidelity import summary
from tools.recordings import read_recording

RECORDINGS = DATA / "recordings"
RECORDING = RECORDINGS / "na-names-scale.jsonl.gz"
SCENARIO = ROOT / "scenarios" / "fidelity" / "na-names-scale.yaml"
SCALE_UP, SCALE_DOWN = 19.6, 28.3
"""Times of the commands in the first recorded run."""


def simulate(seeds, settings=None):
    samples = simulate_in_process(
        format_locked_scenario(load_scenario(SCENARIO, settings, runnable=True)),
        range(1, seeds + 1),
    )
    return [sample.history for sample in samples]


@pytest.fixture(scope="module")
def simulated():
    """Return runs in which, as in the recorded ones, gossip missed no host as the clients joined.

    In a new swarm such a hole outlasts the scenario, and would hide a planted one.
    """
    runs = simulate(25, {"traffic.0.rate": "10/s"})
    whole = [run for run in runs if not count_wrong_dns_records(run, 4)]
    assert len(whole) >= MIN_SEEDS
    return whole


def changed(folder, change):
    """Return the first recorded run, with each record replaced by those that `change` yields."""
    records = map(json.loads, gzip.decompress(RECORDING.read_bytes()).splitlines())
    new = [new for record in records if record["run"] == 1 for new in change(record)]
    path = folder / "changed.jsonl"
    path.write_text("\n".join(map(json.dumps, sorted(new, key=lambda record: record["t"]))))
    return read_recording(path)


def is_lookup(record, host, since):
    return record["kind"] == "lookup" and record["client"] == host and record["t"] > since


def late_names(record):
    yield record | {"t": record["t"] + 3 * (record["kind"] == "lookup")}


def deaf_host(since):
    return lambda record: [] if is_lookup(record, "node-4", since) else [record]


def refused_requests(record):
    yield record
    if record["kind"] == "served" and record["t"] > SCALE_DOWN:
        yield record | {"kind": "request", "result": "refused", "ok": 1}


def lost_member(record):
    yield record
    if record["kind"] == "gossip":
        yield record | {"t": 30, "members": record["members"][1:]}


@pytest.mark.slow
def test_recorded_and_simulated_names_are_the_same(simulated):
    found = compare(read_recording(RECORDING), simulated)
    assert (found.differences, found.steps) == ([], ())


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "fact"),
    [
        (late_names, "name appears on other hosts after the task ran, median"),
        (late_names, "name vanishes on its own host after the order to stop, median"),
        (deaf_host(SCALE_UP), "missing names at the end"),
        (deaf_host(SCALE_DOWN), "stale names at the end"),
        (refused_requests, "failed requests"),
        (lost_member, "gossip drops a node after the last step, median"),
    ],
)
def test_a_planted_difference_is_caught(simulated, tmp_path, change, fact):
    found = compare(changed(tmp_path, change), simulated)
    assert fact in {row.name.what for row in found.differences}


@pytest.mark.parametrize(("since_the_tasks_ran", "counted"), [(0.5, 0), (2.5, 1)])
def test_failed_requests_to_a_new_service_count_once_it_has_started(since_the_tasks_ran, counted):
    run = read_recording(RECORDING)[0]
    ran = max(task.running for task in run.tasks if task.created < SCALE_UP - 1)
    clients = [client.starts[0] for client in run.networks.watched["web"].values()]
    failed = (max(ran, *clients) + since_the_tasks_ran,)
    requests = {"web": replace(run.networks.requests["web"], failed=failed)}
    run = replace(run, networks=replace(run.networks, requests=requests))
    first, *_ = (row for row in compare([run], [run]).rows if row.name.what == "failed requests")
    assert ("create" in first.phase, first.recorded) == (True, (counted,))


def test_times_of_too_few_seeds_are_not_blamed_on_the_machine():
    runs = read_recording(RECORDING)
    found = compare(runs, runs)
    kinds = [row.name.kind for row in found.rows]
    assert f"{kinds.count('work')} depend on the machine" in summary(found)
    assert summary(found).endswith(f"{kinds.count('timer')} not evaluated (times need 20 seeds)")


def test_a_scenario_without_gossip_and_requests_is_not_the_same():
    found = compare(read_recording(RECORDING), simulate(1, {"traffic": []}))
    assert [text.partition(" were")[0] for text in found.steps] == [
        "names of web",
        "requests to web",
    ]


@pytest.mark.slow
def test_failed_requests_are_counted_as_in_the_summary_of_the_recording():
    runs = read_recording(RECORDINGS / "nb-names-update.jsonl.gz")
    rows = [row for row in compare(runs, runs[:1]).rows if row.name.what == "failed requests"]
    assert {row.recorded for row in rows if "create" in row.phase} == {(0, 0, 0)}
    rows = [row for row in rows if "create" not in row.phase]
    assert [row.recorded for row in rows] == [(79, 95, 86), (55, 55, 57), *[(0, 0, 0)] * 3]
    assert runs[0].networks.requests["u1"].rate == pytest.approx(6 / 0.15, rel=0.02)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fault", "verb"), [({"crash": "w1"}, "crash"), ({"partition": [["w1"]]}, "cut off")]
)
def test_changes_after_a_fault_are_timed_from_it(fault, verb):
    (run,) = simulate(1, {"events.4": {"at": "21s", **fault}, "until": "35s"})
    facts = extract_network_facts(run, Phase("", 21, 21, 35), 35)
    found = {name.what: value for name, value in facts.items() if name.subject != "client"}
    assert 5 < found[f"name vanishes on other hosts after '{verb}', median"] < 12
    assert 5 < found[f"gossip drops a node after '{verb}', median"] < 12
    assert found["failed requests"] > 10


HEAL, CRASH = 101.381, 126.585
"""Times of the faults in the recording `names-worker-faults`."""


def test_names_that_return_after_a_false_accusation_are_timed_from_the_fault():
    (run,) = read_recording(RECORDINGS / "names-worker-faults.jsonl.gz")
    facts = extract_network_facts(run, Phase("", HEAL, HEAL, CRASH), CRASH)
    assert {name.what for name in facts if "appears" in name.what and "median" in name.what} == {
        "name appears on other hosts after 'reconnect', median"
    }


def test_a_longer_fault_is_compared_only_for_the_recorded_time():
    (run,) = read_recording(RECORDINGS / "names-worker-faults.jsonl.gz")
    requests = run.networks.requests["web"]
    longer = replace(
        run,
        steps=tuple(replace(step, t=step.t + 5 * (step.t == HEAL)) for step in run.steps),
        networks=replace(
            run.networks, requests={"web": replace(requests, failed=(*requests.failed, HEAL + 3))}
        ),
    )
    _, cut, *_ = (
        row for row in compare([run], [longer]).rows if row.name.what == "failed requests"
    )
    assert (cut.recorded, cut.verdict) == ((183,), "equal")


def test_the_boot_time_of_all_managers_is_no_election_timeout():
    runs = read_recording(RECORDINGS / "names-manager-faults.jsonl.gz")
    rows = [row for row in compare(runs, runs).rows if "new leader" in row.name.what]
    assert [row.name.kind for row in rows] == ["work", "timer"]
