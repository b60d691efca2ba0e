"""Tests how the labels of all services form Traefik's table of routers."""

from __future__ import annotations

from simswarm.scenario.programs.traefik.routers import list_auth_addresses
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec, TaskSpec


def service(name: str, *labels: str) -> ServiceSpec:
    pairs = (f"traefik.http.{label}".partition("=") for label in labels)
    return ServiceSpec(
        name=name,
        task=TaskSpec(container=ContainerSpec(image="app:1")),
        labels=tuple((key, value) for key, _, value in pairs),
    )


def test_every_forwardauth_of_a_router_that_serves_requests_is_listed() -> None:
    shared = service(
        "edge",
        "middlewares.all.chain.middlewares=sso@docker, all, bouncer",
        "middlewares.sso.forwardAuth.address=http://sso:4181",
        "middlewares.bouncer.forwardauth.address=http://bouncer/check",
        "middlewares.unused.forwardauth.address=http://unused",
        "middlewares.https.redirectscheme.scheme=https",
    )
    app = service(
        "app",
        "routers.plain.middlewares=https,unused",
        "routers.secure.middlewares=all@swarm,own,sso",
        "middlewares.own.forwardauth.address=http://own",
    )
    expected = ["http://sso:4181", "http://bouncer/check", "http://own"]
    assert list_auth_addresses(app, [shared, app]) == expected
