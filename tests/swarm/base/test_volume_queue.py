"""Volume plugins are called for one volume at a time, with a time limit and retries."""

from __future__ import annotations

from simswarm.swarm.base.engine import CallVolumePlugin, Done, Failed
from simswarm.swarm.base.time import MILLISECOND, MINUTE, SECOND
from simswarm.swarm.base.volume_queue import VolumeQueue
from tests.swarm.agent.harness import AgentHarness


class Client(AgentHarness):
    """Has as many commands for a volume as its name has letters, and notes what came of them."""

    def __init__(self) -> None:
        super().__init__()
        self.queue = VolumeQueue(self.out, "test", 3, self)
        self.told = []

    def get_volume_commands(self, id):
        return [CallVolumePlugin("p", "publish", id, letter) for letter in id]

    def on_results(self, id, answers):
        failed = [outcome.error for _, outcome in answers if isinstance(outcome, Failed)]
        self.told.append((id, failed))
        self.queue.done(failed=bool(failed))

    def put(self, *ids):
        for id in ids:
            self.queue.put(id)
        self.drain()

    def answer(self, outcome=None) -> CallVolumePlugin:
        ((id, command),) = self.commands.items()
        del self.commands[id]
        self.queue.on_result(id, outcome or Done())
        self.drain()
        return command

    def fire(self, name) -> int:
        """Let time pass until a timer; returns how long that was."""
        (key,) = [key for key in self.timers if key.name == name]
        span = self.timers.pop(key) - self.out.now.mono
        self.advance(span)
        self.queue.on_timer(name)
        self.drain()
        return span


def test_commands_run_one_at_a_time_in_arrival_order():
    client = Client()
    client.put("ab", "c")
    assert [client.answer().node for _ in "abc"] == ["a", "b", "c"]
    assert client.told == [("ab", []), ("c", [])]
    assert (client.commands, client.timers) == ({}, {})


def test_failures_are_retried_with_backoff():
    client = Client()
    client.put("a")
    rests = []
    for _ in range(14):
        client.answer(Failed("no"))
        rests.append(client.fire("retry/a"))
    assert [rest // MILLISECOND for rest in rests[:3]] == [200, 400, 800]
    assert rests[-1] == 10 * MINUTE


def test_a_new_request_resets_the_backoff():
    client = Client()
    client.put("a")
    client.answer(Failed("no"))
    client.put("a")
    assert len(client.commands) == 1
    client.answer(Failed("no"))
    assert client.fire("retry/a") == 200 * MILLISECOND


def test_a_volume_that_takes_too_long_makes_way_for_the_next():
    client = Client()
    client.put("abc", "d")
    client.answer()
    assert client.fire("limit") == 15 * SECOND
    assert client.told == [("abc", ["context deadline exceeded"] * 2)]
    assert [command.node for command in client.cancelled] == ["b"]
    assert client.answer().node == "d"


def test_nothing_runs_after_the_queue_has_stopped():
    client = Client()
    client.put("a")
    client.answer(Failed("no"))
    client.put("b", "c")
    client.queue.stop()
    client.queue.done(failed=True)  # a write that was refused with the leadership
    client.drain()
    assert (client.commands, client.timers) == ({}, {})
