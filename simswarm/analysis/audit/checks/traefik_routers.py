"""Finds labels for which Traefik drops a router, or all routers of a service.

The keys are those of Traefik 3.7. Another version, or a stack that isn't visible, can make such
labels valid, so the results are doubts and don't affect the simulation.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence

from simswarm.files.problems import did_you_mean
from simswarm.scenario.traefik.backends import Ignored, classify_backend, select_traefik_labels
from simswarm.scenario.traefik.settings import Provider
from simswarm.swarm.model.specs import ServiceSpec

_KEYS = {
    r"http|tcp": "routers services middlewares serverstransports",
    r"udp": "routers services",
    r"\w+\.routers\.[^.]+": (
        "rule rulesyntax entrypoints middlewares service priority tls observability parentrefs"
    ),
    r"\w+\.routers\.[^.]+\.tls": "certresolver domains options passthrough",
    r"\w+\.services\.[^.]+\.loadbalancer": (
        "server sticky strategy healthcheck passivehealthcheck passhostheader responseforwarding "
        "serverstransport proxyprotocol terminationdelay"
    ),
    r"\w+\.services\.[^.]+\.loadbalancer\.server": "port scheme url weight preservepath tls",
    r"\w+\.middlewares\.[^.]+": (
        "addprefix basicauth buffering chain circuitbreaker compress contenttype digestauth "
        "encodedcharacters errors forwardauth grpcweb headers inflightconn inflightreq ipallowlist "
        "ipwhitelist passtlsclientcert plugin ratelimit redirectregex redirectscheme replacepath "
        "replacepathregex retry stripprefix stripprefixregex"
    ),
}
"""The keys that can follow each beginning of a label. Deeper levels aren't checked."""

_STRING = re.compile(r'`[^`]*`|"(?:[^"\\]|\\.)*"')


def describe_label_mistakes(
    spec: ServiceSpec, provider: Provider, specs: Mapping[str, ServiceSpec]
) -> Iterator[str]:
    """Yield the reason, with advice, for each router that Traefik would drop.

    Args:
        spec: The service whose labels are checked.
        provider: The settings of the Traefik that reads the labels.
        specs: All known services by name, since they share Traefik's services and middlewares.
    """
    labels = select_traefik_labels(spec.labels)
    for label, value in labels.items():
        if reason := _describe_unknown_key(label) or _describe_server(label, value, labels):
            yield reason
    for protocol in ("http", "tcp", "udp"):
        services = _list_names(spec, f"{protocol}.services")
        for name in _list_names(spec, f"{protocol}.routers"):
            prefix = f"traefik.{protocol}.routers.{name.lower()}."
            router = {
                key.removeprefix(prefix): value
                for key, value in labels.items()
                if key.startswith(prefix)
            }
            reasons = list(_describe_router(protocol, router, provider))
            if len(services) > 1 and not router.get("service"):
                reasons.append(f"has several services to choose from; set {prefix}service")
            for kind, key in (("service", "service"), ("middleware", "middlewares")):
                for reference in _split(router.get(key, "")):
                    reasons += _describe_reference(protocol, kind, reference, provider, specs)
            for reason in reasons:
                yield f"Traefik's {protocol.upper()} router '{name}' {reason}"


def _split(value: str) -> Sequence[str]:
    return [item.strip() for item in value.split(",") if item.strip()]


def _list_names(spec: ServiceSpec, section: str) -> Sequence[str]:
    """Return the names that a service's labels define in a section such as `http.routers`."""
    # Traefik merges names that differ in case, but a reference must match the first spelling.
    names: dict[str, str] = {}
    for key, _ in sorted(spec.labels):
        if key.lower().startswith(f"traefik.{section}."):
            name = key.split(".")[3]
            names.setdefault(name.lower(), name)
    return list(names.values())


def _describe_unknown_key(label: str) -> str | None:
    parts = re.sub(r"\[[0-9]+\]", "", label).split(".")[1:]
    if not parts or parts[0] not in ("http", "tcp", "udp"):
        return None
    for index, part in enumerate(parts):
        for beginning, keys in _KEYS.items():
            if re.fullmatch(beginning, ".".join(parts[:index])) and part not in keys.split():
                hint = did_you_mean(part, keys.split()) or "correct or remove the label"
                return f"Traefik ignores a service with an unknown key: '{part}' in {label}; {hint}"
    if (
        len(parts) > 3
        and parts[1] == "services"
        and parts[3] not in ("loadbalancer", "middlewares")
    ):
        return f"Traefik accepts only loadbalancer services in labels; correct or remove {label}"
    return None


def _describe_server(label: str, value: str, labels: Mapping[str, str]) -> str | None:
    if not label.endswith(".loadbalancer.server.port"):
        return None
    has_url = bool(labels.get(f"{label.removesuffix('port')}url"))
    if value and has_url:
        return f"Traefik ignores a service with both {label} and a server.url; remove one"
    if not value and not has_url:
        return f"Traefik ignores a service if {label} is empty; set the port"
    return None


def _describe_router(protocol: str, router: Mapping[str, str], provider: Provider) -> Iterator[str]:
    if protocol == "tcp" and not router.get("rule"):
        yield "has no rule; add one, such as HostSNI(`*`)"
    rule = _STRING.sub("#", router.get("rule", ""))
    if re.search(r"\w\(\s*[^#)\s]", rule):
        yield "has an invalid rule; put its values in backticks"
    has_new_syntax = provider.has_version_3_rules and router.get("rulesyntax") != "v2"
    if has_new_syntax and re.search(r"\b(Host|HostSNI|Path|PathPrefix)\(\s*#\s*,\s*#", rule):
        yield "gives a matcher several values, which Traefik 3 rejects; join matchers with ||"
    wanted = _split(router.get("entrypoints", "").lower())
    # Traefik adds the entry point `traefik` itself, and serves a router on those that exist.
    if wanted and provider.entry_points and {*provider.entry_points, "traefik"}.isdisjoint(wanted):
        yield f"names no entry point that exists; use one of: {', '.join(provider.entry_points)}"


def _describe_reference(
    protocol: str, kind: str, reference: str, provider: Provider, specs: Mapping[str, ServiceSpec]
) -> Iterator[str]:
    """Yield the reason why a service or middleware that a router names doesn't exist."""
    name, _, source = reference.partition("@")
    subject = f"uses the {kind} '{reference}'"
    is_visible = provider.swarm == "enabled"
    if source and not (is_visible and source == provider.name):
        is_enabled = provider.has_other_providers
        if source in ("docker", "swarm"):
            is_enabled = source == "docker" and provider.reads_containers
        if is_visible and source != "internal" and not is_enabled:
            advice = f"if labels define it, write '{name}@{provider.name}'"
            yield f"{subject}, but the provider '{source}' isn't enabled; {advice}"
        return
    # Shared middlewares are usually defined in Traefik's own stack.
    if kind == "middleware" and not is_visible:
        return
    owners = {
        owner: classify_backend(provider, spec)
        for owner, spec in specs.items()
        if name in _list_names(spec, f"{protocol}.{kind}s")
    }
    ignored = {owner: backend for owner, backend in owners.items() if isinstance(backend, Ignored)}
    if not owners:
        advice = "correct the name, or add @file if a file defines it"
        yield f"{subject}, which no audited service defines; {advice}"
    elif len(ignored) == len(owners):
        owner, backend = next(iter(ignored.items()))
        reason = "; ".join(filter(None, (backend.reason, backend.hint)))
        yield f"{subject} of {owner}, but Traefik ignores {owner}: {reason}"
