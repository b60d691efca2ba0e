"""Small nodes in the lab test each invariant, the refusal of invalid effects, and reports."""

from __future__ import annotations

import itertools
import runpy

import pytest
from hypothesis import given, settings

from simswarm import lab
from simswarm.check.history import Operation
from simswarm.hunt.raft.plan import Crash
from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.lab.run import check_history
from simswarm.swarm.base.errors import InvalidSpec

A, B = "1.1 ", "2.1 "


def operation(client, op, value, start, end):
    given, told = (None, value) if op == "read" else (value, None)
    if op == "refused cas":
        op, given, told = "cas", ["x", value], False
    return Operation(client=client, op=op, key="k", input=given, output=told, start=start, end=end)


@pytest.mark.parametrize(
    ("invariant", "history"),
    [
        ("exactly once", [("append", A, 0, 1), ("read", A + A, 2, 3)]),
        ("nothing acknowledged is lost", [("append", A, 0, 1), ("read", None, 2, 3)]),
        (
            "nothing acknowledged is lost",
            [("append", A, 0, 1), ("append", B, 1, 2), ("read", B, 3, 4)],
        ),
        (
            "nothing acknowledged is lost",
            [("append", A, 0, 1), ("refused cas", B, 2, 3), ("read", None, 4, 5)],
        ),
        ("linearizable", [("append", A, 2, 3), ("append", B, 0, 1), ("read", A + B, 4, 5)]),
    ],
)
def test_a_wrong_history_is_reported_with_its_anomaly(invariant, history):
    with pytest.raises(InvariantViolated) as found:
        check_history([operation(n, *one) for n, one in enumerate(history, 1)], clients=2)
    assert found.value.invariant == invariant


@pytest.mark.parametrize(
    "history",
    [
        [("append", A, 0, 1), ("read", A, 2, 3)],
        [("append", A, 0, None), ("read", None, 2, 3)],
        [("append", A, 0, 3), ("read", None, 1, 2)],
        [("append", A, 0, 1), ("write", "2.1", 0, 3), ("read", "2.1", 2, 4)],
        [("append", A, 0, 1), ("write", "2.1", 0, None), ("read", "2.1", 2, 4)],
    ],
)
def test_a_history_with_a_valid_order_passes(history):
    assert check_history([operation(n, *one) for n, one in enumerate(history, 1)], clients=2)


CALM = lab.Plan(seed=1, members=2, fault_phase=300, clients=0)


class Alone:
    """A service of one member that keeps its promises."""

    waits = True
    saves = True

    def __init__(self, setup):
        self.registers = lab.Registers()
        for command in setup.log:
            self.registers.apply(command)

    def step(self, given, now):
        if not isinstance(given, lab.Request):
            return []
        output = self.registers.apply(given.data)
        saved = [lab.Save((given.data,))] if self.saves else []
        return [*saved, lab.Response(given.id, output, durable=self.waits)]


class Forgetful(Alone):
    saves = False


class Hasty(Alone):
    waits = False


class Sessionless(Alone):
    def step(self, given, now):
        if not isinstance(given, lab.Request):
            return []
        output = self.registers.perform(given.command)
        return [lab.Save((given.data,)), lab.Response(given.id, output, durable=True)]


class Careless:
    """Answers whatever it is asked from memory of its own, wherever the client goes."""

    def __init__(self, setup):
        self.registers = lab.Registers()

    def step(self, given, now):
        if isinstance(given, lab.Request):
            return [lab.Response(given.id, self.registers.apply(given.data))]
        return []


@pytest.mark.slow
def test_one_member_that_saves_before_it_responds_survives():
    report = lab.hunt(Alone, members=1, seeds=100)
    assert report.held, str(report)
    assert report.counters["operations"] > 500
    report.check()


@pytest.mark.slow
@pytest.mark.parametrize("node", [Forgetful, Hasty])
def test_losing_an_acknowledged_write_that_was_not_on_disk_is_detected(node):
    mixed = [seed for seed in range(300, 600) if seed % 6 >= 2]  # staged plans are small already
    report = lab.hunt(node, members=1, seeds=mixed)
    assert report.invariant in ("nothing acknowledged is lost", "linearizable")
    assert all(report.findings[0].necessary)
    assert len(report.plan.faults) <= 3 < len(report.findings[0].original.faults)


def test_a_command_that_takes_effect_twice_is_found():
    report = lab.hunt(Sessionless, members=1, seeds=300)
    assert report.invariant in ("exactly once", "linearizable")


def test_members_that_never_talk_are_not_one_register():
    report = lab.hunt(Careless, members=3, seeds=50, profile="no-faults")
    assert report.invariant in ("nothing acknowledged is lost", "linearizable")


def test_a_node_that_never_responds_makes_no_progress():
    class Silent:
        def __init__(self, setup):
            pass

        def step(self, given, now):
            return None

    outcome = lab.run_plan(Silent, CALM)
    assert (outcome.verdict, outcome.invariant) == ("violated", "progress")


def test_a_response_of_the_wrong_kind_is_a_violation():
    class Wordy(Alone):
        def step(self, given, now):
            return [lab.Response(given.id, "yes")] if isinstance(given, lab.Request) else []

    assert lab.hunt(Wordy, members=1, seeds=20).invariant == "answers"


@pytest.mark.parametrize("where", ["boot", "step", "view"])
def test_an_exception_in_a_node_is_a_violation_with_its_location(where):
    class Faulty:
        def __init__(self, setup):
            assert where != "boot", "I can't"

        def step(self, given, now):
            assert where != "step", "I can't"
            return []

        def view(self):
            raise AssertionError("I can't")

    outcome = lab.run_plan(Faulty, CALM)
    assert outcome.invariant == "no exception"
    assert "AssertionError: I can't" in outcome.message
    assert "test_lab_nodes.py" in outcome.message


@pytest.mark.parametrize(
    ("wanted", "words"),
    [
        (lab.Send("m2", "text"), "a message must be bytes"),
        (lab.Save(("text",)), "records must be bytes"),
        ("anything", "must return a list of lab effects"),
    ],
)
def test_impossible_effects_are_refused(wanted, words):
    class Wrong(Alone):
        def step(self, given, now):
            return [wanted]

    with pytest.raises(InvalidSpec, match=words):
        lab.run_plan(Wrong, CALM)


def views(*pairs):
    """A node of which each member shows these views, one after the other."""

    class RunOutcome:
        def __init__(self, setup):
            script = dict(pairs)[setup.name]
            self.views = itertools.chain(script, itertools.repeat(script[-1]))

        def step(self, given, now):
            return [lab.Timer("again", 20)]

        def view(self):
            return next(self.views)

    return RunOutcome


FOLLOWER = lab.View(1, False, (), 0)


@pytest.mark.parametrize(
    ("invariant", "first", "second"),
    [
        ("election safety", [lab.View(1, True, (), 0)], [FOLLOWER, lab.View(1, True, (), 0)]),
        (
            "log matching",
            [lab.View(1, False, [(1, "a"), (1, "b")], 0)],
            [lab.View(1, False, [(1, "x"), (1, "b")], 0)],
        ),
        (
            "state machine safety",
            [lab.View(1, False, [(1, "a")], 1)],
            [lab.View(2, False, [(2, "x")], 0), lab.View(2, False, [(2, "x")], 1)],
        ),
        ("state machine safety", [lab.View(1, False, [(1, "a")], 2)], [FOLLOWER]),
        (
            "leader completeness",
            [lab.View(1, True, [(1, "a"), (1, "b")], 2)],
            [FOLLOWER, lab.View(2, True, [(1, "a")], 0)],
        ),
        ("terms and commits never decrease", [lab.View(2, False, (), 0), FOLLOWER], [FOLLOWER]),
        (
            "terms and commits never decrease",
            [lab.View(1, False, [(1, "a")], 1), lab.View(1, False, [(1, "a")], 0)],
            [FOLLOWER],
        ),
    ],
)
def test_views_are_checked_against_rafts_safety_properties(invariant, first, second):
    outcome = lab.run_plan(views(("m1", first), ("m2", second)), CALM)
    assert (outcome.verdict, outcome.invariant) == ("violated", invariant)


@pytest.mark.parametrize(("committed", "gaps"), [(2, 0), (3, 1)])
def test_a_leader_may_commit_and_compact_in_one_step(committed, gaps):
    whole = lab.View(1, True, [(1, "a"), (1, "b")], 0)
    compacted = lab.View(1, True, [], committed, first=committed + 1)
    follower = whole._replace(leads=False)
    outcome = lab.run_plan(views(("m1", [whole, compacted]), ("m2", [follower])), CALM)
    assert (outcome.invariant, outcome.counters["logs after a gap"]) == ("progress", gaps)


def test_a_log_that_begins_behind_a_snapshot_is_followed():
    whole = lab.View(1, False, [(1, "a"), (1, "b"), (1, "c")], 2)
    short = lab.View(1, False, [(1, "c")], 2, first=3)
    wrong = lab.View(1, False, [(1, "x")], 2, first=3)
    held = lab.run_plan(views(("m1", [whole, short]), ("m2", [FOLLOWER, FOLLOWER, short])), CALM)
    assert held.invariant == "progress"  # nothing answers; that it gets so far is what is asked
    broken = lab.run_plan(views(("m1", [whole]), ("m2", [FOLLOWER, FOLLOWER, wrong])), CALM)
    assert broken.invariant == "log matching"


@pytest.mark.slow
def test_a_node_that_uses_its_own_rng_is_reported_as_nondeterministic():
    count = itertools.count()

    class Moody(Forgetful):
        def step(self, given, now):
            if isinstance(given, lab.Saved):
                return super().step(given, now)
            return [*super().step(given, now), lab.Save((b"%d" % next(count),), file="diary")]

    report = lab.hunt(Moody, members=1, seeds=300)
    assert not report.findings[0].is_deterministic
    assert "not setup.random" not in str(report)
    assert "randomness outside setup.random" in str(report)


def test_files_are_separate_and_saved_counts_them_all():
    seen = []

    class Filing:
        def __init__(self, setup):
            seen.append(dict(setup.files))

        def step(self, given, now):
            if isinstance(given, lab.Start):
                first = [lab.Save((b"a",), file="x"), lab.Save((b"b",), file="y")]
                return [*first, lab.Save((b"c",), file="y", replace=True)]
            if isinstance(given, lab.Saved):
                seen.append(given.count)
            return []

    lab.run_plan(Filing, lab.Plan(members=1, fault_phase=50, clients=0, core=0))
    assert seen[0] == {}
    assert seen[-1] == 3
    crash = Crash(at=20, node="m1", lose="nothing", down=10)
    seen.clear()
    lab.run_plan(Filing, lab.Plan(members=1, fault_phase=50, clients=0, faults=(crash,)))
    assert {"x": (b"a",), "y": (b"c",)} in seen


@given(lab.plans(members=1, profile="process"))
@settings(max_examples=40)
@pytest.mark.slow
def test_plans_are_a_strategy_of_hypothesis(plan):
    outcome = lab.run_plan(Alone, plan)
    assert not outcome.violated, outcome.message


@pytest.mark.slow
@given(lab.plans(members=4))
@settings(max_examples=100)
def test_plans_fit_the_members_they_are_asked_for(plan):
    plan.validate()
    assert plan.members == 4
    assert plan.max_election_timeout == 400


def test_a_report_raises_its_finding_and_yields_a_regression_test(tmp_path):
    report = lab.hunt(Forgetful, members=1, seeds=300)
    with pytest.raises(AssertionError, match="violated: "):
        report.check()
    saved = report.save_test(tmp_path / "test_kept.py", "somewhere")
    text = saved.read_text()
    assert "from somewhere import Forgetful" in text
    (tmp_path / "somewhere.py").write_text("Forgetful = None\n")
    saved.write_text(text.replace("from somewhere import Forgetful\n", ""))
    names = runpy.run_path(str(saved), init_globals={"Forgetful": Forgetful})
    (test,) = [value for name, value in names.items() if name.startswith("test_")]
    with pytest.raises(AssertionError):
        test()


def test_a_hunt_takes_seeds_and_an_election_timeout():
    report = lab.hunt(Alone, members=1, seeds=[5, 7], max_election_timeout=1000)
    assert report.runs == 2
    with pytest.raises(InvalidSpec, match="election timeout"):
        lab.hunt(Alone, members=1, seeds=1, max_election_timeout=3)
    with pytest.raises(InvalidSpec, match="has no violation"):
        lab.shrink(Alone, CALM, lab.run_plan(Alone, lab.Plan(members=1, fault_phase=100)))


def test_nearly_all_drawn_plans_have_a_fault():
    has_fault = []

    @given(lab.plans(members=1, profile="process"))
    @settings(max_examples=40, derandomize=True)
    def collect(plan):
        has_fault.append(bool(plan.faults))

    collect()
    assert sum(has_fault) >= 34
