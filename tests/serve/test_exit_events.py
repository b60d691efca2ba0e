"""The order of a container's events when a rolling update stops it."""

import json
import time

import pytest

from tests.serve.served import served_in_thread

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("engine", "order"), [("28", ["stop", "die"]), ("20.10", ["die", "stop"])])
def test_the_order_of_stop_and_die_depends_on_the_engine(engine, order):
    with served_in_thread(managers=1, workers=0, engine=engine, speed=0) as server:
        for command in ("create -d --name web nginx", "update -d --force web"):
            server.inject(docker=f"service {command}")
            server.advance("20s")
        body = server.get(f"/events?since=0&until={time.time():.9f}")
    actions = [json.loads(line)["Action"] for line in body.splitlines()]
    assert [action for action in actions if action in order] == order
