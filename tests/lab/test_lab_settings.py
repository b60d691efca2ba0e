"""Lab settings: assumptions, clients, and hunts that continue after a violation."""

import time
from unittest.mock import Mock

import pytest

from simswarm import lab
from simswarm.hunt.planfile import Finding, write
from simswarm.hunt.raft.plan import BadClock, Crash, Isolate, Reset
from simswarm.lab import hashseed, run, search
from simswarm.lab.planning import PlanOptions, generate_plan_for_seed
from simswarm.swarm.base.errors import InvalidSpec


class InMemory:
    def __init__(self, setup):
        self.setup, self.registers = setup, lab.Registers()

    def step(self, given, now):
        return self.serve(given) if isinstance(given, lab.Request) else []

    def serve(self, request):
        return [lab.Response(request.id, self.registers.apply(request.data))]


class Unsynced(InMemory):
    def __init__(self, setup):
        super().__init__(setup)
        for record in setup.log:
            self.registers.apply(record)

    def serve(self, request):
        return [lab.Save((request.data,)), *super().serve(request)]


def hunt(node, **settings):
    return lab.hunt(node, **{"members": 1, "seeds": 30, "budget": 5} | settings)


@pytest.mark.parametrize(
    ("node", "mild", "harsh"), [(InMemory, "never", "kill"), (Unsynced, "kill", "power")]
)
@pytest.mark.slow
def test_a_node_is_checked_under_the_crash_model_that_it_assumes(node, mild, harsh):
    report = hunt(node, assumes=lab.Assumes(crash=mild))
    assert report.held
    assert f"crash={mild}" in str(report)
    assert hunt(node, assumes=lab.Assumes(crash=harsh)).findings


class Counting(InMemory):
    sent = received = 0

    def step(self, given, now):
        if isinstance(given, lab.Message):
            assert int(given.data) > self.received
            self.received = int(given.data)
        if isinstance(given, lab.Start | lab.Timeout) and self.sent < 50:
            self.sent += 1
            return [lab.Send(self.setup.others[0], b"%d" % self.sent), lab.Timer("next", 20)]
        return []


@pytest.mark.parametrize(("network", "found"), [("tcp", ""), ("datagrams", "no exception")])
@pytest.mark.slow
def test_tcp_neither_repeats_nor_reorders(network, found):
    assumes = lab.Assumes(network, "never")
    assert (
        hunt(Counting, members=2, seeds=12, assumes=assumes, ignore="progress").invariant == found
    )


@pytest.mark.parametrize("clocks", ["steady", "wrong"])
def test_steady_clocks_have_no_faults(clocks):
    plans = [
        generate_plan_for_seed(seed, PlanOptions(assumes=lab.Assumes(clocks=clocks)))
        for seed in range(12)
    ]
    kinds = {type(fault) for plan in plans for fault in plan.faults}
    assert (BadClock in kinds) is (clocks == "wrong")


@pytest.mark.parametrize(
    "fault", [Crash(100, "m2", "nothing", 50), Reset(100, "m2"), Isolate(100, 2500, "m2")]
)
def test_a_node_learns_that_a_connection_broke(fault):
    seen = []

    class Listening(Counting):
        def step(self, given, now):
            seen.append(given)
            return super().step(given, now)

    lab.run_plan(Listening, lab.Plan(members=2, faults=(fault,)))
    assert lab.PeerLost("m2") in seen


@pytest.mark.slow
def test_clients_send_only_the_listed_commands_also_in_a_shrunk_plan():
    class Strict(InMemory):
        def serve(self, request):
            command = request.command
            assert command.op != "append"
            assert command.op != "cas" or command.expected
            assert command.number > self.registers.sessions.get(command.client, (0,))[0]
            return super().serve(request) * (request.id % 5 > 0)

    clients = lab.Clients(("read", "write", "cas"), repeat=False)
    assert hunt(Strict, clients=clients, assumes=lab.Assumes(crash="never")).held
    plan = hunt(Strict, clients=clients, budget=100).plan
    assert (plan.ops, plan.retry) == (clients.ops, False)
    assert lab.read_plan(write(Finding(plan))).ops == plan.ops


@pytest.mark.slow
def test_clients_can_send_hundreds_of_commands():
    report = hunt(
        Unsynced, seeds=4, clients=lab.Clients(commands=300), assumes=lab.Assumes(crash="kill")
    )
    assert report.verdicts == {"passed": 4}
    assert report.counters["answers"] >= 4 * 300


def test_a_wrong_response_counts_after_its_client_has_timed_out():
    class Late(InMemory):
        def step(self, given, now):
            match given:
                case lab.Request(id) if given.command.op == "read" and now < 500:
                    return [lab.Timer(str(id), 1000)]
                case lab.Timeout(id):
                    return [lab.Response(int(id), "invented")]
            return super().step(given, now)

    assert lab.run_plan(Late, lab.Plan(members=1, retry=False, ops=("read", "write"))).violated


def test_a_late_command_is_not_taken_for_a_repeated_one_of_its_session():
    class Postpones(InMemory):
        def step(self, given, now):
            if isinstance(given, lab.Request) and now < 1000 and given.id % 3 == 0:
                vars(self)[str(given.id)] = given
                return [lab.Timer(str(given.id), 1000)]
            if isinstance(given, lab.Timeout):
                return self.serve(vars(self)[given.name])
            return super().step(given, now)

    plan = lab.Plan(members=1, retry=False, ops=("read", "append"))
    assert lab.run_plan(Postpones, plan).verdict == "passed"


class TwoBugs(InMemory):
    def serve(self, request):
        assert request.command.client < 3
        return super().serve(request)


def test_keep_going_gives_a_finding_for_each_kind():
    report = hunt(TwoBugs, keep_going=True, seeds=60)
    assert report.runs == 60
    assert len({finding.name for finding in report.findings}) == len(report.findings) >= 2
    assert sum(finding.count for finding in report.findings) == report.verdicts["violated"]
    for finding in report.findings:
        assert lab.run_plan(TwoBugs, finding.plan).invariant == finding.invariant
        assert f"{finding.count} × {finding.kind}" in str(report)


def test_an_ignored_invariant_is_named_and_leaves_the_others():
    report = hunt(InMemory, ignore=["nothing acknowledged is lost"])
    assert report.invariant == "linearizable"
    assert "ignored: nothing acknowledged is lost" in str(report)
    assert "ignore=['nothing acknowledged is lost']" in report.as_test()


@pytest.mark.parametrize(
    ("node", "ignored"), [(lambda _: 1 / 0, "no exception"), (Counting, "progress")]
)
def test_ignoring_a_failure_does_not_make_a_useless_node_pass(node, ignored):
    assert "UNDECIDED" in str(
        hunt(node, members=2, seeds=2, assumes=lab.Assumes("tcp", "never"), ignore=ignored)
    )


def test_the_cpu_limit_ends_a_run_that_has_shown_its_progress(monkeypatch):
    class Spins(InMemory):
        def step(self, given, now):
            return [lab.Timer("again", 0)]

    monkeypatch.setattr(search, "PROGRESS_SECONDS", 0.01)
    lines, began = [], time.process_time()
    report = hunt(Spins, cpu="200ms", max_election_timeout="1m", progress=lines.append)
    assert time.process_time() - began < 5
    assert "CPU time ran out" in report.why_undecided
    assert "run 1;" in lines[-1]


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda: lab.Assumes(network="datagram"), "datagrams"),
        (lambda: lab.Clients(ops=("write",)), "nothing is checked"),
        (lambda: lab.Clients(commands=0), "between 1 and"),
        (lambda: hunt(InMemory, ignore="progres"), "'progress'"),
        (lambda: hunt(InMemory, cpu="soon"), "a duration"),
        (lambda: hunt(InMemory, assumes="tcp"), "lab.Assumes"),
    ],
)
def test_a_wrong_setting_is_refused(make, message):
    with pytest.raises(InvalidSpec, match=message):
        make()


def test_a_member_without_a_view_is_checked_when_it_shows_one():
    def node(restored):
        class Loading(InMemory):
            is_loaded = False

            def step(self, given, now):
                self.is_loaded |= isinstance(given, lab.Timeout)
                return [lab.Save((b"x",)), lab.Timer("load", 10)] * isinstance(given, lab.Start)

            def view(self):
                log = restored if self.setup.log else [(1, "a")]
                return lab.View(1, False, log, len(log)) if self.is_loaded else None

        return Loading

    plan = lab.Plan(members=1, faults=(Crash(100, "m1", "nothing", 10),))
    assert lab.run_plan(node([(1, "a")]), plan).invariant == "progress"
    assert lab.run_plan(node([]), plan).invariant == "committed entries are durable"


HISTORY = ["linearizable", "nothing acknowledged is lost", "exactly once"]


class Viewed(InMemory):
    log = ()

    def serve(self, request):
        self.log += ((1, request.data),)
        return super().serve(request)

    def view(self):
        return lab.View(1, True, list(self.log), len(self.log))


@pytest.mark.parametrize(
    ("node", "ignore", "ops", "is_checked"),
    [
        (InMemory, HISTORY, None, False),
        (InMemory, HISTORY[:2], ("read", "write"), False),
        (InMemory, HISTORY[:2], None, True),
        (InMemory, HISTORY[1:], None, True),
        (Viewed, HISTORY, None, True),
        (Viewed, [*HISTORY, *run.RULES_OF_VIEWS], None, False),
    ],
)
def test_a_hunt_that_checks_neither_responses_nor_views_is_undecided(node, ignore, ops, is_checked):
    settings = {"assumes": lab.Assumes(crash="never"), "clients": lab.Clients(ops)}
    report = hunt(node, seeds=2, ignore=ignore, **settings)
    assert report.held is is_checked
    assert ("nothing was checked" in report.why_undecided) is not is_checked


@pytest.fixture
def clock(monkeypatch):
    """Replace the hunt's CPU time by a list with one number."""
    now = [0.0]
    monkeypatch.setattr(search, "time", Mock(monotonic=time.monotonic, process_time=lambda: now[0]))
    return now


@pytest.mark.parametrize(("step", "invariant"), [(1.0, ""), (1e-5, "progress")])
def test_the_cpu_limit_does_not_hide_a_run_that_stalls(clock, step, invariant):
    class StallsLater(InMemory):
        def step(self, given, now):
            if not clock[0]:
                return super().step(given, now)
            clock[0] += step
            return [lab.Timer("again", 10)]

    def seeds():
        yield 0
        clock[0] = 9.999
        yield 7

    report = hunt(StallsLater, seeds=seeds(), cpu=10, assumes=lab.Assumes(crash="never"))
    assert (report.held, report.invariant) == (False, invariant)
    assert "seed 7" in str(report)


def test_a_usual_run_is_finished_after_the_cpu_limit(clock):
    class Ticks(InMemory):
        def step(self, given, now):
            clock[0] += 1e-4
            return [*super().step(given, now), lab.Timer("again", 1)]

    report = hunt(Ticks, seeds=None, cpu="1ms", assumes=lab.Assumes(crash="never"))
    assert "seed 0" in report.why_undecided
    clock[0] = 0
    report = hunt(Ticks, seeds=None, cpu=1, assumes=lab.Assumes(crash="never"))
    assert report.held
    assert "CPU time limit" in str(report)


def test_the_run_with_kills_in_place_of_power_losses_ends_at_the_cpu_limit(clock):
    plans = []

    class Fails(lab.Process):
        @classmethod
        def lab_group(cls, world, plan):
            plans.append(plan)
            clock[0] = 100
            return super().lab_group(world, plan)

        def main(self):
            raise KeyError("gone")

        def serve(self, command):
            pass

    (finding,) = hunt(Fails, seeds=[1], cpu=10).findings
    with_kills = lab.Assumes(crash="kill").restrict(finding.original)
    assert with_kills != finding.original
    assert with_kills not in plans
    assert "power loss" not in finding.kind


def make_costly(clock, seconds_per_step, base=InMemory):
    """Return a node that ticks, and whose steps advance the CPU clock."""

    class Costly(base):
        def step(self, given, now):
            clock[0] += seconds_per_step()
            return [*super().step(given, now), lab.Timer("again", 10)]

    return Costly


def test_one_slow_seed_does_not_use_up_the_hunt(clock):
    started = []
    seeds = (started.append(seed) or seed for seed in range(30))
    report = hunt(make_costly(clock, lambda: 0 if started[-1] else 1), seeds=seeds, cpu=100)
    assert report.findings
    assert "the run exceeded its time limit: seed 0" in str(report)


def test_an_interrupted_seed_is_retried_before_the_hunt_passes(clock):
    node = make_costly(clock, lambda: 1 if clock[0] < 20 else 0)
    report = hunt(node, seeds=iter(range(3)), cpu=100, assumes=lab.Assumes(crash="never"))
    assert (report.held, report.runs) == (True, 3)


@pytest.mark.parametrize(("runs", "is_recorded"), [(1.1, False), (3.5, True)])
def test_the_cpu_limit_covers_all_work_on_a_finding(clock, monkeypatch, runs, is_recorded):
    node = make_costly(clock, lambda: 0.02)
    (unlimited,) = hunt(node, budget=0).findings
    limit = runs * 0.02 * unlimited.outcome.steps
    monkeypatch.setattr("simswarm.lab.finding.find_hash_seed", hashseed.find_hash_seed)
    monkeypatch.setattr("simswarm.lab.finding.get_current_hash_seed", lambda: None)
    elsewhere = Mock(return_value=unlimited.outcome)
    monkeypatch.setattr(run, "run_in_subprocess", elsewhere)
    clock[0] = 0
    report = str(hunt(node, seeds=[unlimited.seed], cpu=limit))
    assert clock[0] < limit + 1.5
    assert elsewhere.call_count <= is_recorded
    assert "not reduced, because the CPU time ran out" in report
    assert ("hash_seed=0" if elsewhere.called else "no hash seed: the CPU time ran out") in report
    assert ("steps not recorded" not in report) is is_recorded
