"""`docker events` on full swarms: emitted events, filters, and invalid arguments."""

from __future__ import annotations

import json
import re

import pytest

from simswarm.docker.client import UsageError
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.errors import InvalidSpec, Unsupported

RECORDED = """\
service create (name=ev)
service update (name=ev, replicas.new=2, replicas.old=1)
service update (name=ev)
secret create (name=evs)
config create (name=evc)
network create (name=evn)
network update (name=evn)
node update (name=w2)
node update (availability.new=drain, availability.old=active, name=w3)
node update (availability.new=active, availability.old=drain, name=w3)
service update (name=ev)
service update (name=ev, updatestate.new=updating)
service remove (name=ev)
secret remove (name=evs)
config remove (name=evc)
network remove (name=evn)"""
"""The output of docker 20.10.24. Repeated updates of a node that change nothing are left out: real
agents send their description to the manager from time to time."""

FORMED = "2026-01-01T00:00:10Z"
"""Start of the output: the nodes have been ready for some seconds, as in the recording."""


@pytest.fixture(scope="module")
def swarm() -> Cluster:
    """A swarm that has run the commands of the recording."""
    swarm = Cluster(3, 3)
    swarm.advance("20s")
    for line, stdin in (
        ("service create -d --name ev --constraint node.hostname==w1 sleeper:1", ""),
        ("service scale -d ev=2", ""),
        ("service update -d --label-add x=y ev", ""),
        ("secret create evs -", "1"),
        ("config create evc -", "1"),
        ("network create -d overlay evn", ""),
        ("node update --label-add ev=1 w2", ""),
        ("node update --availability drain w3", ""),
        ("node update --availability active w3", ""),
        ("service update -d --force --update-monitor 1s ev", ""),
        ("service rm ev", ""),
        ("secret rm evs", ""),
        ("config rm evc", ""),
        ("network rm evn", ""),
    ):
        swarm.docker(line, stdin)
        swarm.advance("2s")
    return swarm


def events(swarm: Cluster, flags: str = "", host: str = "m1", since: str = FORMED) -> str:
    """Past events, without their moments and ids."""
    said = swarm.docker(f"--host {host} events --since {since} --until 0s {flags}")
    return re.sub(r"(?m)^\S+ (\w+ \w+) \S+", r"\1", said)


@pytest.mark.parametrize("host", ["m1", "m3"])
def test_object_changes_emit_the_events_of_a_real_swarm(swarm, host):
    assert events(swarm, host=host) == RECORDED


def test_a_worker_has_no_swarm_events(swarm):
    assert events(swarm, host="w1") == ""


def test_only_events_between_since_and_until_are_returned(swarm):
    """The last four objects were removed two seconds apart, and then two seconds went by."""
    for since, until, told in (("7s", "0s", 3), ("7s", "3s", 2), (FORMED, "5s", 14)):
        said = swarm.docker(f"--host m1 events --since {since} --until {until}")
        assert len(said.splitlines()) == told


def test_a_restarted_manager_loses_its_event_history():
    swarm = Cluster(3, 1)
    swarm.advance("2s")
    swarm.docker("network create -d overlay evn")
    swarm.advance("2s")
    assert "network create" in events(swarm, host="m3", since="1h")
    swarm.crash("m3")
    swarm.restart("m3")
    swarm.advance("5s")
    assert "network create" not in events(swarm, host="m3", since="1h")


@pytest.mark.parametrize(
    ("flags", "kept"),
    [
        ("-f type=secret -f type=config", r"secret|config"),
        ("-f type=secret -f event=remove", r"secret remove"),
        ("-f event=create", r"\w+ create"),
        ("-f node=w2", r".*name=w2"),
        ("-f service=e", r".*name=e"),  # any object that is called so
        ("-f node=w2 -f secret=evs", r"nothing"),
        ("-f label=name=evs", r"secret"),
        ("-f label=name -f label=replicas.new=2", r".*replicas.new=2"),
        ("-f scope=swarm", r""),
        ("-f scope=local", r"nothing"),
        ("-f image=sleeper", r"nothing"),
        ("-f nosuch=x", r""),
    ],
)
def test_filters_choose_as_the_engine_does(swarm, flags, kept):
    wanted = [line for line in RECORDED.splitlines() if re.match(kept, line)]
    assert events(swarm, flags).splitlines() == wanted


def test_events_come_in_other_forms(swarm):
    (told,) = map(json.loads, events(swarm, "-f label=replicas.new --format json").splitlines())
    attributes = {"name": "ev", "replicas.new": "2", "replicas.old": "1"}
    assert list(told) == ["Type", "Action", "Actor", "scope", "time", "timeNano"]
    assert told["Actor"]["Attributes"] == attributes
    assert told["timeNano"] // 10**9 == told["time"]
    form = "--format '{{.Type}} {{.Actor.Attributes.name}} {{.Scope}}' -f event=remove"
    assert events(swarm, form).splitlines()[0] == "service ev swarm"


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("--since x", 'failed to parse value as time or duration: "x"'),
        (
            "--since 1970-01-01T00:00:20 --until 1970-01-01T00:00:10",
            "Error response from daemon: `since` time (20) cannot be after `until` time (10)",
        ),
    ],
)
def test_invalid_timestamps_get_dockers_errors(swarm, line, words):
    with pytest.raises(CommandFailed) as raised:
        swarm.docker(f"events --until 0s {line}")
    assert raised.value.message == words


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("extra", "docker: 'docker events' accepts no arguments"),
        (
            "--filter foo",
            'invalid argument "foo" for "-f, --filter" flag: bad format of filter'
            " (expected name=value)",
        ),
        ("--format '{{'", "Error parsing format: template: :1: unclosed action"),
        (
            "--format '{{.Nope}}'",
            'Error parsing format: template: :1:2: executing "" at <.Nope>: '
            "can't evaluate field Nope in type *events.Message",
        ),
    ],
)
def test_invalid_arguments_are_refused_as_docker_does(swarm, line, words):
    with pytest.raises(UsageError) as raised:
        swarm.docker(f"events {line}")
    assert raised.value.message == words


def test_events_are_followed_as_time_passes():
    swarm = Cluster(1, 1)
    swarm.advance("5s")
    with pytest.raises(Unsupported, match="never terminates without --until"):
        swarm.docker("events")
    following, short = swarm.follow("events"), swarm.follow("system events --until -3s")
    assert not following.lines
    swarm.docker("service create --name a x:1")
    swarm.advance("1s")
    assert [line.split()[1:3] for line in following.lines] == [["service", "create"]]
    swarm.advance("3s")
    assert short.error == "", "its time is over"
    swarm.docker("service rm a")
    swarm.advance("1s")
    assert (len(following.lines), len(short.lines)) == (2, 1)
    following.stop()
    swarm.docker("service create --name b x:1")
    swarm.advance("1s")
    assert len(following.lines) == 2
    with pytest.raises(InvalidSpec, match="only service logs and events"):
        swarm.follow("service ls")
