"""The control API responds exactly once to any request, with a result or a refusal."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.dispatcher.logbroker import LogBroker
from simswarm.swarm.manager.routing import CallerRef
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.control import CallFailed, CreateService, Request, Result, ServiceResult
from tests.searches import scale_examples
from tests.swarm.wire.values import members, values
from tools.components.bench import Bench


class Client:
    """Asks an API whose writes are committed at once."""

    def __init__(self) -> None:
        self.bench = Bench()
        self.bench.load()
        self.answered: list[Result] = []
        self.api = ControlApi(self.bench.store, self.bench.entropy, self, self)

    def respond(self, ticket: CallerRef, result: Result) -> None:
        self.answered.append(result)

    @property
    def log_broker(self) -> LogBroker:
        raise Unavailable("nothing runs here")

    def manager_statuses(self) -> tuple:
        return ()

    def ask(self, request: Request) -> Result:
        before = len(self.answered)
        self.api.handle(CallerRef(1), Identity("client"), request)
        assert len(self.answered) == before + 1
        return self.answered[-1]


@pytest.mark.slow
@pytest.mark.parametrize("kind", members(Request), ids=lambda kind: kind.__name__)
@settings(max_examples=scale_examples(40))
@given(data=st.data())
def test_any_request_has_one_response(kind, data):
    client = Client()
    for _ in range(3):
        result = client.ask(data.draw(values(kind)))
        assert codec.decode(codec.encode(result)) == result
        if isinstance(result, CallFailed):
            assert result.message


NAMES = st.sampled_from(["web", "db", "Web", "", "-", "a b"])
PLAUSIBLE = st.builds(
    lambda name, spec: replace(
        spec,
        name=name,
        task=replace(spec.task, container=replace(spec.task.container, image="nginx")),
    ),
    NAMES,
    values(ServiceSpec),
)


@pytest.mark.slow
@given(st.lists(PLAUSIBLE, max_size=4))
def test_any_service_is_made_or_refused(specs):
    client = Client()
    for spec in [*specs, ServiceSpec("last", TaskSpec(ContainerSpec("nginx")))]:
        result = client.ask(CreateService(spec))
        assert isinstance(result, ServiceResult | CallFailed)
    assert isinstance(result, ServiceResult)
