"""The server's responses match those recorded from a real engine."""

import json
import re
import time

import pytest

import simswarm
from simswarm.docker.api.bodies import decode
from simswarm.docker.api.service_json import service_spec_to_json
from simswarm.docker.api.service_specs import convert_service_spec
from tests.serve import gaps
from tests.serve.recordings import Player, play, records
from tests.serve.served import served


def unexplained(player):
    found = player.differences.items()
    return [(id, text) for id, texts in found for text in texts if not gaps.reason(id, text)]


@pytest.mark.slow
@pytest.mark.parametrize("replays", [False, pytest.param(True, marks=pytest.mark.soak)])
def test_recorded_requests_get_the_recorded_responses(tmp_path, replays):
    file = tmp_path / "session.yaml"
    player = play(None, "--record", file)
    assert unexplained(player) == []
    assert player.counts["answers"] > 1500
    if replays:  # The fuzzer's session is replayed in CI too.
        assert f"x-digest: {simswarm.run(file).digest}\n" in file.read_text()


@pytest.mark.soak  # It repeats all requests of the test above.
def test_the_real_client_prints_what_it_printed_with_a_real_engine(client):
    player = play(client)
    assert unexplained(player) == []
    assert player.counts["client commands"] == 66


@pytest.mark.parametrize(
    "own", [{"A": 2, "B": []}, {"A": True, "B": []}, {"A": 1}, {"A": 1, "B": [1]}]
)
def test_another_value_type_field_or_item_is_a_difference(own):
    player = Player(None)
    player.record = {"id": "node-001"}
    player.compare("/nodes", {"A": 1, "B": []}, own)
    assert len(unexplained(player)) == 1


def test_no_record_is_exempt_from_every_difference():
    assert [item["id"] for item in records() if gaps.reason(item["id"], "/any: other")] == []


def without_empty(value):
    if isinstance(value, dict):
        return {key: kept for key, item in value.items() if (kept := without_empty(item))}
    return [without_empty(item) for item in value] if isinstance(value, list) else value


def test_the_simulation_gets_every_setting_that_responses_show():
    """Answers repeat a spec as it was sent, which would hide a field that is lost on the way."""
    bodies = [
        decode(exchange["request_body"], "swarm.ServiceSpec")
        for record in records()
        for exchange in record["exchanges"]
        if exchange["method"] == "POST"
        and "/services/" in exchange["path"]
        and exchange["status"] < 300
    ]
    assert len(bodies) == 98
    for body in bodies:
        stored = service_spec_to_json(convert_service_spec(body))
        assert without_empty(stored) == without_empty(body)


@pytest.fixture
def engine_20_10():
    with served("--set", "cluster.engine='20.10'") as running:
        yield running


@pytest.mark.slow
def test_the_recorded_operations_cause_the_recorded_events(engine_20_10, client):
    server = engine_20_10
    streams = {record["id"]: record for record in records() if record["id"] in gaps.STREAMS}
    for line in streams["events-001"]["note"].partition(": ")[2].split(" ; "):
        if line.startswith("sleep"):
            server.advance("20s")
        else:
            assert server.shell(client, line).returncode == 0

    def both(id):
        exchange = streams[id]["exchanges"][-1]
        query = re.sub("&?(since|until)=[^&]*", "", exchange["path"].partition("?")[2])
        own = server.get(f"/events?until={time.time() + 1:.0f}&{query}")
        events = [json.loads(line) for line in own.splitlines()]
        # the recorded engine reached no registry, so none of its pulls succeeded
        events = [
            event for event in events if (event["Type"], event["Action"]) != ("image", "pull")
        ]
        first = next(n for n, event in enumerate(events) if event["Type"] == "service")
        return exchange["response_body"]["$json_stream"], events[first:]

    def kinds(events):
        return {
            (event["Type"], event["Action"], *sorted(event), *sorted(event["Actor"]["Attributes"]))
            for event in events
            if event["Actor"]["Attributes"].get("com.docker.swarm.service.name", "ev") == "ev"
        }

    def story(events):
        """Leave out the end of the update: the real service was removed before it."""
        told = [(event["Type"], event["Action"], event["Actor"]["Attributes"]) for event in events]
        return [item for item in told if item[2].get("updatestate.new") != "completed"]

    for id in streams:
        recorded, own = both(id)
        assert kinds(recorded) <= kinds(own), id
        assert {event["Type"] for event in recorded} == {event["Type"] for event in own}, id
    recorded, own = both("events-002")
    assert story(own) == story(recorded)
