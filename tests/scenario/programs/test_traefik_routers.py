"""Tests how the labels of all services form Traefik's table of routers."""

from __future__ import annotations

import pytest

from simswarm.scenario.programs.traefik.failover import read_failover
from simswarm.scenario.programs.traefik.routers import list_auth_addresses
from simswarm.scenario.programs.traefik.settings import extract_provider_options, read_provider
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.secrets_configs import Reference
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


@pytest.mark.parametrize("is_excerpt", [False, True])
def test_the_middlewares_of_an_entry_point_are_read_from_a_file(is_excerpt: bool) -> None:
    path = "/etc/traefik/traefik.yml"
    content = b"providers: {swarm: {}}\nentryPoints: {web: {http: {middlewares: [a@swarm, b]}}}"
    excerpt = extract_provider_options(path, content)
    assert excerpt is not None
    container = ContainerSpec(
        image="traefik:3", configs=(Reference(id="", name="static", file=path),)
    )
    provider = read_provider(container, {"static": excerpt if is_excerpt else content})
    assert provider.entry_point_middlewares == (("web", "a@swarm,b"),)


@pytest.mark.parametrize(
    ("image", "text", "seconds"),
    [("traefik:2.11", "2", (30, 5)), ("traefik:2.11", "2s", (2, 2)), ("traefik:3", "2", (2, 2))],
)
def test_traefik_2_ignores_the_periods_of_a_health_check_without_a_unit(
    image: str, text: str, seconds: tuple[int, int]
) -> None:
    settings = ("path=/", f"interval={text}", f"timeout={text}")
    app = service("app", *(f"services.app.loadbalancer.healthcheck.{line}" for line in settings))
    check = read_failover(read_provider(ContainerSpec(image=image), {}), app, ()).check
    assert check is not None
    assert (check.interval / SECOND, check.timeout / SECOND) == seconds
