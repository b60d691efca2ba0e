"""`validate` confirms or rejects predictions, tested with simulated runs that pose as real ones."""

import json
import shlex
import shutil
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from simswarm.cli import validate as command
from simswarm.cli.app import run
from simswarm.files.problems import Problem
from simswarm.live import session
from simswarm.live.compare.scenarios import compare_scenarios
from simswarm.live.hosts.image import ImageBuildFailed
from simswarm.live.validate import calibration, procedure
from simswarm.live.validate.formatting import format_validation_report, format_verdict
from simswarm.live.validate.runs import RealRun, Sample, read_real_run, simulate_in_process
from simswarm.live.validate.validation import Validation, build_simulated_scenario, evaluate
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.grammar.durations import Fixed
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.manager.dispatcher import sessions
from tests.cli.bundles import edit_bundle
from tests.live.validate.fabricated import IMAGE, OF_IMAGE, SCENARIO, posing, saved
from tests.paths import DATA

LEADER = """\
simswarm: 1
cluster: {managers: 3, workers: 0}
events: [{id: crash, at: 1s, crash: leader}]
until: 60s
expect: [{at_end: time > 1}]
"""
LOOSE = SCENARIO.partition("expect:")[0] + "until: 25s\nexpect: [{at_end: time > 1}]\n"
FEW = ("--seeds", "1..3", "-j", "1")


@cache
def simulate_twenty_seeds(lock: str) -> list[Sample]:
    return simulate_in_process(lock, range(1, 21))


def validated(runs: list[RealRun], text: str = SCENARIO, **planted: Any) -> Validation:
    scenario = build_simulated_scenario(load_scenario(text, planted), runs)
    return evaluate(scenario, simulate_twenty_seeds(format_locked_scenario(scenario)), runs)


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.chdir(tmp_path)
    # A new process would take longer to import simswarm than to simulate a few seeds.
    monkeypatch.setattr(procedure, "create_process_pool", lambda _: ThreadPoolExecutor(1))
    (tmp_path / "crash.yaml").write_text(SCENARIO)
    return tmp_path


@pytest.fixture
def played(here: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Replace the real runs, and list the names of their state folders."""
    names: list[str] = []

    def run_live(scenario, folder, options, say, progress, shown_failures):
        names.append(folder.name)
        return posing(options.kind)

    monkeypatch.setattr(session, "run_live", run_live)
    monkeypatch.setattr(command, "check_before_run", lambda file, *_: (load_scenario(file), []))
    return names


def answer(capsys: pytest.CaptureFixture[str], code: int, *words: str) -> Any:
    seeds = FEW if "--bundle" in words else ("--seeds", "20", "-j", "1")
    assert run(["validate", "crash.yaml", "--format", "json", *seeds, *words]) == code
    return json.loads(capsys.readouterr().out)


def test_the_simulation_gets_the_conditions_of_the_real_run(here):
    real = saved(posing(engine_version="26.1.5+dfsg1"), here / "a.swrun")
    written: dict[str, Any] = {"images": {"gone:1": {"pull": "missing"}}}
    written |= {"events": [{"id": "crash", "at": "1s", "image": {IMAGE: {"pull": "9s"}}}]}
    scenario = build_simulated_scenario(load_scenario(SCENARIO, written), [real])
    assert (scenario.cluster.gossip, scenario.cluster.engine) == (True, "26.1.5+dfsg1")
    assert (scenario.image(IMAGE).pull, scenario.image("gone:1").pull) == (Fixed(0), "missing")
    assert "pull: 9s" not in format_locked_scenario(scenario)


def test_all_seeds_have_the_random_faults_of_the_real_run(here):
    text = SCENARIO + "nemesis: {between: 5s..9s, every: 1s, for: 1s, pick: pause}\n"
    real = posing(text=text)
    scenario = build_simulated_scenario(load_scenario(text), [saved(real, here / "a.swrun")])
    drawn = [event.model_dump(exclude_none=True) for event in scenario.drawn_events]
    assert drawn == real.result["nemesis"]["events"] != []


@pytest.mark.slow
def test_a_wrong_heartbeat_is_not_predicted(here):
    runs = [saved(posing(), here / "a.swrun")]
    assert validated(runs).predicted is True
    found = validated(runs, **{"cluster.dispatcher_heartbeat": "4s"})
    assert [expectation.predicted for expectation in found.expectations] == [False, False, True]
    assert found.predicted is False


@pytest.mark.slow
def test_a_planted_fault_that_delays_a_recovery_is_not_predicted(here, capsys, monkeypatch):
    posing("docker").save("a.swrun")
    monkeypatch.setattr(sessions, "GRACE_MULTIPLIER", 3 * sessions.GRACE_MULTIPLIER)
    assert run(["validate", "crash.yaml", "--bundle", "a.swrun", "--seeds", "20", "-j", "1"]) == 1
    out = capsys.readouterr().out
    # Every run passes, so only the measured times can reveal the fault.
    assert "fail" not in out
    assert "NOT PREDICTED  1 of 3 expectations predicted, 2 not predicted; 1 timer differs\n" in out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "path", "value", "timer"),
    [
        (LOOSE, "stack.services.web.deploy.restart_policy.delay", "4s", "replacement had to wait"),
        (LOOSE, "cluster.dispatcher_heartbeat", "4s", "down after 'crash'"),
        (LOOSE, "cluster.dispatcher_heartbeat", "500ms", "down after 'crash'"),
        (LEADER, "cluster.raft.election_tick", 20, "until there was a new leader"),
    ],
    ids=["restart delay", "long heartbeat", "short heartbeat", "election timeout"],
)
def test_a_timer_that_differs_is_reported_but_does_not_decide(here, text, path, value, timer):
    found = validated([saved(posing(text=text), here / "a.swrun")], text, **{path: value})
    timers = "3 timers differ" if text == LEADER else "1 timer differs"
    assert format_verdict(found) == f"PREDICTED  1 of 1 expectation predicted; {timers}"
    assert timer in "\n".join(format_validation_report(found, everything=False))
    assert found.reasons == []


@pytest.mark.slow
def test_a_timer_that_never_fires_when_simulated_is_listed_first_and_leaves_no_doubt(here):
    real = saved(posing(text=LOOSE), here / "a.swrun")
    found = validated([real], LOOSE, **{"cluster.dispatcher_heartbeat": "1m"})
    assert format_verdict(found) == "PREDICTED  1 of 1 expectation predicted; 3 timers differ"
    assert found.differences[0].kind == "timer" != found.differences[-1].kind


@pytest.mark.slow
def test_a_slow_start_in_docker_alone_is_named_as_the_reason(here):
    slow = posing("docker", {f"{OF_IMAGE}.start": "8s"})
    slow.result["remarks"] += [
        {"code": "live-deviation", "message": "Docker's swarm ignores the Raft setting 'tick'"},
        {"code": "event", "message": "something else"},
    ]
    found = validated([saved(posing(), here / "a.swrun"), saved(slow, here / "b.swrun")])
    assert [expectation.predicted for expectation in found.expectations] == [True, False, True]
    assert found.reasons[0].endswith(
        "as it is written: Docker's swarm ignores the Raft setting 'tick'"
    )
    assert found.reasons[1].startswith("starting a container took 8.0 s in Docker, simulated 0.5 s")
    assert "calibrate first" in found.reasons[-1]
    report = "\n".join(format_validation_report(found, everything=False))
    assert "20 seeds can miss a rare outcome" in report


@pytest.mark.slow
def test_an_overloaded_machine_is_the_first_reason_for_a_miss(here):
    path = posing(settings={f"{OF_IMAGE}.start": "8s"}, load=3.5).save("a.swrun")
    found = validated([read_real_run(Bundle(path))])
    assert found.reasons[0].startswith("the machine was overloaded (a load of 3.5 per CPU)")
    assert found.reasons[1].endswith("simulated 0.5 s: measure again without the overload")


@pytest.mark.slow
@pytest.mark.parametrize(("load", "is_advised"), [(1.9, True), (2.0, False)])
def test_calibration_is_not_advised_after_an_overload(here, capsys, load, is_advised):
    Path("crash.yaml").write_text(SCENARIO)
    posing(load=load).save("a.swrun")
    run(["validate", "crash.yaml", "--bundle", "a.swrun", *FEW])
    assert ("--calibrate" in capsys.readouterr().out) is is_advised


@pytest.mark.slow
def test_overload_is_no_reason_for_a_run_that_was_too_fast(here):
    real = read_real_run(Bundle(posing(load=3.5).save("a.swrun")))
    found = validated([real], **{f"{OF_IMAGE}.start": "12s"})
    assert found.reasons[0].startswith("starting a container took")
    assert not any("overloaded" in reason for reason in found.reasons)


@pytest.mark.slow
def test_the_command_prints_three_columns(played, capsys):
    found = answer(capsys, 0, "--runs", "2", "--calibrate", "measured.yaml")
    assert len(set(played)) == 4
    assert [len(found["bundles"][column]) for column in ("live", "docker")] == [2, 2]
    noticed = found["expectations"][0]
    assert noticed["simulated"]["low"] < noticed["simulated"]["high"]
    assert (len(noticed["docker"]["measured"]), noticed["docker"]["verdict"]) == (2, "pass")
    assert (
        run(["view", found["simulated_bundle"], found["bundles"]["live"][0], "--out", "a.html"])
        == 0
    )
    assert found["calibration"]["out"] == "measured.yaml"
    assert "as measured in 4 real runs" in Path("measured.yaml").read_text()


@pytest.mark.slow
def test_a_refused_column_is_left_out(played, capsys, monkeypatch):
    def check(file, settings, options):
        refusal = Problem("E401", "it can't", file, 1, 1)
        return load_scenario(file), [refusal] if options.kind == "docker" else []

    monkeypatch.setattr(command, "check_before_run", check)
    found = answer(capsys, 0)
    assert (found["refused"], found["bundles"]["docker"]) == ({"docker": "it can't"}, [])
    assert run(["validate", "crash.yaml", "--columns", "simulated,docker"]) == 6


def test_validation_is_refused_if_no_swarm_starts(played, capsys, monkeypatch):
    def refuse(*arguments, **options):
        raise Unavailable("no engine")

    monkeypatch.setattr(session, "run_live", refuse)
    assert run(["validate", "crash.yaml"]) == 6
    assert "refused: no engine" in capsys.readouterr().err


def test_a_failed_image_build_is_attempted_and_reported_once(played, capsys, monkeypatch):
    def refuse(scenario, folder, options, say, progress, shown_failures):
        played.append(options.kind)
        raise ImageBuildFailed("it can't be built\nno space left")

    monkeypatch.setattr(session, "run_live", refuse)
    assert run(["validate", "crash.yaml", "--runs", "2"]) == 6
    assert (played, capsys.readouterr().err.count("no space left")) == (["simswarm"], 1)


def test_the_refusal_of_each_column_starts_on_its_own_line():
    text = procedure._format_reasons({"live": "a\nlog", "docker": "b"})
    assert text.splitlines() == ["live: a", "log", "docker: b"]


def test_ctrl_c_reports_the_finished_runs_and_no_verdict(played, capsys, monkeypatch):
    def run_live(scenario, folder, options, say, progress, shown_failures):
        if options.kind == "docker":
            raise KeyboardInterrupt
        return posing()

    monkeypatch.setattr(session, "run_live", run_live)
    found = answer(capsys, 130)
    assert (found["predicted"], found["expectations"][0]["live"]["verdict"]) == (None, "pass")


@pytest.mark.slow
def test_a_scenario_without_expectations_is_undecided(here, capsys):
    text = SCENARIO.partition("expect:")[0]
    (here / "crash.yaml").write_text(text)
    posing(text=text).save("a.swrun")
    assert run(["validate", "crash.yaml", "--bundle", "a.swrun", *FEW]) == 3
    assert "UNDECIDED  the scenario has no expectations" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("old", "new"),
    [("crash: w2", "crash: w1"), ("running == 2,", "running == 1,"), ("w2}", "w2, for: 50s}")],
)
@pytest.mark.slow
def test_a_bundle_with_other_targets_or_times_is_refused(here, capsys, old, new):
    posing(text=SCENARIO.replace(old, new)).save("a.swrun")
    assert run(["validate", "crash.yaml", "--bundle", "a.swrun"]) == 2
    assert "other events" in capsys.readouterr().err


def test_a_bundle_may_have_the_node_that_was_drawn_for_a_random_one(here):
    drawing = load_scenario(SCENARIO.replace("crash: w2", "crash: random(workers)"))
    real = posing()
    assert compare_scenarios(Bundle(real.save("a.swrun")), drawing) == ([], [], [])
    real.scenario = drawing
    assert compare_scenarios(Bundle(real.save("b.swrun")), load_scenario(SCENARIO)).settings


@pytest.fixture(scope="module")
def real_bundle(tmp_path_factory) -> Bundle:
    return Bundle(posing(stub_images=[IMAGE]).save(tmp_path_factory.mktemp("real") / "real.swrun"))


@pytest.mark.parametrize(
    ("path", "value", "is_other_run"),
    [
        ("stack.services.web.image", "other:2", True),
        ("cluster.workers", 5, True),
        ("cluster.network", "wan", True),
        ("events[0].crash", {"target": "w2", "lose": "disk"}, True),
        ("until", "90s", True),
        (f"{OF_IMAGE}.pull", "missing", True),
        (f"{OF_IMAGE}.listen", "9s", True),
        (f"{OF_IMAGE}.sigterm", "ignore", True),
        (f"{OF_IMAGE}.start", "1s..2s", False),
        ("cluster.network.latency", {"p50": "90us", "p99": "5ms"}, False),
        ("name", "renamed", False),
        ("seed", 7, False),
    ],
)
@pytest.mark.slow
def test_only_names_and_estimates_may_differ_from_a_run(real_bundle, path, value, is_other_run):
    changes = compare_scenarios(real_bundle, load_scenario(SCENARIO, {path: value}))
    assert bool(changes.settings) == is_other_run


@pytest.mark.slow
def test_a_run_of_another_scenario_confirms_nothing(here, real_bundle, capsys):
    real = str(real_bundle.path)
    posing(text=SCENARIO.replace("workers: 2", "workers: 2, task_history: 4")).save("a.swrun")
    assert answer(capsys, 0, "--bundle", real)["other_settings"] == []
    for code, words in (
        (3, ["validate", "crash.yaml", "--bundle", "a.swrun", *FEW]),
        (2, ["validate", "crash.yaml", "--bundle", "a.swrun", "--calibrate", "measured.yaml"]),
    ):
        assert run(words) == code
        assert "cluster.task_history: 4 in a.swrun, 5 in " in "".join(capsys.readouterr())


@pytest.fixture(params=["0.4.0", "0.5.0"])
def earlier_run(here: Path, request: pytest.FixtureRequest) -> str:
    """Work beside `site.yaml`, and return the posing run that a release saved under another key."""
    shutil.copytree(DATA / "earlier-runs", here, dirs_exist_ok=True)
    return f"{request.param}-real.swrun"


@pytest.mark.slow
def test_a_run_of_an_earlier_release_confirms_its_unchanged_scenario(earlier_run, capsys):
    assert run(["validate", "site.yaml", "--bundle", earlier_run, "--seeds", "20"]) == 0
    said = capsys.readouterr().err.partition("can't be compared")[2]
    assert "blog.environment.DB_PASSWORD" in said
    assert "upstreams.proxy" in said


@pytest.mark.parametrize(
    ("file", "old", "new"),
    [
        ("site.conf", "listen 80", "listen 81"),
        ("site.yaml", "S3cretWord", "0therWord"),  # Both releases stored this word readably.
        ("site.yaml", "DB_PASSWORD", "DB_SECRET"),
        ("key.txt", "hunter2", "a longer one"),
    ],
)
def test_a_change_since_a_run_of_an_earlier_release_counts(earlier_run, file, old, new):
    Path(file).write_text(Path(file).read_text().replace(old, new))
    assert compare_scenarios(Bundle(Path(earlier_run)), load_scenario(Path("site.yaml"))).settings


@pytest.mark.parametrize("earlier_run", ["0.5.0"], indirect=True)
def test_a_host_that_both_releases_have_read_is_compared(earlier_run):
    Path("site.conf").write_text(Path("site.conf").read_text().replace("shop", "wiki"))
    changes = compare_scenarios(Bundle(Path(earlier_run)), load_scenario(Path("site.yaml")))
    assert ("shop", "wiki") in [(change.old, change.new) for change in changes.settings]


@pytest.mark.parametrize("options", [(), ("--calibrate", "measured.yaml")])
@pytest.mark.parametrize(
    ("part", "old", "new"),
    [("result.json", b'"pass"', b'"fail"'), ("meta.json", b"checksums", b"removed")],
)
def test_an_edited_real_run_is_refused(here, real_bundle, capsys, options, part, old, new):
    edited = edit_bundle(real_bundle.path, part, lambda data: data.replace(old, new))
    assert run(["validate", "crash.yaml", "--bundle", str(edited), *options]) == 2
    assert "can't be used as evidence" in capsys.readouterr().err


def test_a_bundle_with_other_expectations_is_refused(here, capsys):
    posing(text=LOOSE).save("a.swrun")
    assert run(["validate", "crash.yaml", "--bundle", "a.swrun"]) == 2
    assert "other expectations" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("validate crash.yaml --columns simulated,docker --bundle", "add the column live"),
    ],
)
def test_options_that_cannot_use_a_real_run_refuse_it(here, real_bundle, capsys, line, message):
    assert run([*line.split(), str(real_bundle.path)]) == 2
    assert message in capsys.readouterr().err


@pytest.mark.slow
def test_a_timer_may_be_late_only_within_its_tolerance(here):
    delay = "stack.services.web.deploy.restart_policy.delay"
    near = saved(posing(settings={delay: "2300ms"}), here / "near.swrun")
    late = saved(posing("docker", {delay: "5s"}), here / "late.swrun")
    differences = validated([near, late]).differences
    waits = [fact for fact in differences if "replacement had to wait" in fact.text]
    assert [(fact.column, fact.kind) for fact in waits] == [("docker", "timer")]


@pytest.mark.slow
def test_a_lost_run_is_neither_predicted_nor_measured(here, capsys):
    posing("docker", undecided="the stream ended").save("lost.swrun")
    found = answer(capsys, 3, "--bundle", "lost.swrun", "--calibrate", "measured.yaml")
    assert (found["predicted"], found["calibration"]["out"]) == (None, None)
    assert not Path("measured.yaml").exists()


@pytest.mark.slow
def test_calibration_without_a_file_is_no_success(here, real_bundle, capsys, monkeypatch):
    monkeypatch.setattr(calibration, "calibrate", lambda *_: calibration.Calibration([], []))
    found = answer(capsys, 3, "--bundle", str(real_bundle.path), "--calibrate", "measured.yaml")
    assert found["predicted"] is True


@pytest.mark.slow
def test_the_suggested_command_calibrates_into_a_new_file(here, real_bundle, capsys):
    Path("crash.yaml").rename("measured.yaml")
    assert run(["validate", "measured.yaml", "--bundle", str(real_bundle.path), *FEW]) == 0
    suggestion = capsys.readouterr().out.rpartition("measure     simswarm ")[2]
    assert run([*shlex.split(suggestion), *FEW]) == 0
    assert capsys.readouterr().out.endswith("simswarm validate measured-2.yaml\n")
    assert load_scenario("measured-2.yaml").image(IMAGE).pull == Fixed(0)


def with_unmet_premise(real):
    real.result["unmet_premises"] = [
        {"name": "event 'x'", "cause": "command", "message": "it failed"}
    ]
    return real


@pytest.mark.slow
def test_a_run_with_an_unmet_premise_confirms_nothing(here, capsys):
    text = SCENARIO + "  - {name: never, at_end: time < 0}\n"
    (here / "crash.yaml").write_text(text)
    posing(text=text).save("met.swrun")
    with_unmet_premise(posing(text=text)).save("unmet.swrun")
    assert answer(capsys, 0, "--bundle", "met.swrun")["predicted"]
    assert answer(capsys, 3, "--bundle", "unmet.swrun")["predicted"] is None
    both = ["--bundle", "met.swrun", "--bundle", "unmet.swrun"]
    assert run(["validate", "crash.yaml", *both, *FEW]) == 3
    assert "unmet.swrun: event 'x': it failed" in capsys.readouterr().out


@pytest.mark.slow
def test_an_unmet_premise_is_not_blamed_on_the_model(here):
    real = saved(
        with_unmet_premise(posing(settings={"cluster.dispatcher_heartbeat": "40s"})),
        here / "a.swrun",
    )
    assert real.sample.outcomes["noticed"].verdict == "fail"
    assert validated([real]).predicted is None


@pytest.mark.slow
def test_a_simulation_that_never_meets_its_premises_predicts_nothing(here):
    text = LOOSE.replace("time > 1", "time < 0")
    real = saved(posing(text=text), here / "a.swrun")
    events = [{"id": "crash", "at": "1s", "crash": "w2"}, {"when": "time < 0", "crash": "w1"}]
    scenario = load_scenario(text, {"events": events})
    samples = simulate_in_process(format_locked_scenario(scenario), [1])
    found = evaluate(scenario, samples, [real])
    assert (found.expectations[0].predicted, found.predicted) == (True, None)


def test_too_few_seeds_are_refused_before_the_real_runs(played, capsys):
    assert run(["validate", "crash.yaml", "--seeds", "19", "-j", "1"]) == 2
    assert "needs at least 20 seeds, found 19" in capsys.readouterr().err
    assert not played
