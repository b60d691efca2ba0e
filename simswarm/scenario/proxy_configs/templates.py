"""Replaces the variables in a template for nginx, if they may hold the address of a service.

Source: `20-envsubst-on-templates.sh` of the official image, which replaces all defined variables.
Here any other variable stays, because its value may be private. An address that has such a variable
in its host then leaves the routes unknown.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from simswarm.docker.compose.model import Environment
from simswarm.files.secret_values import is_secret, looks_like_generated_secret
from simswarm.scenario.proxy_configs.pools import parse_host
from simswarm.scenario.unset_variables import PLACEHOLDER_PREFIX
from simswarm.swarm.model.networks import extract_service_name
from simswarm.swarm.model.secrets_configs import FINGERPRINT_LENGTH, fingerprint

_VARIABLE = re.compile(r"\$(?:\{(\w+)\}|(\w+))")
_LABEL = re.compile(r"(tasks\.)?[a-z][a-z0-9_-]{0,62}")
_FINGERPRINT = re.compile(f"(?<![a-z0-9])[0-9a-f]{{{FINGERPRINT_LENGTH}}}(?![a-z0-9])")
_HOST = re.compile(r"[a-z0-9_.-]+")


def find_host_variables(environment: Environment, names: Collection[str]) -> dict[str, str]:
    """Return the host in each variable that has the address of a service.

    Args:
        environment: The proxy's variables. A redacted value has only fingerprints of its hosts.
        names: The lowercase names and aliases of the stack's services.
    """
    hidden = {
        fingerprint(host.encode()): host for name in names for host in (name, f"tasks.{name}")
    }
    hosts = {}
    for variable, value in environment:
        if not value or is_secret(variable, parse_host(value)):
            continue
        host = parse_host(value)
        if _is_service(host, names):
            hosts[variable] = host
        elif found := [hidden[word] for word in host.split("-") if word in hidden]:
            hosts[variable] = found[0]
    return hosts


def find_label_variables(environment: Environment) -> dict[str, str]:
    """Return the host in each public value that could be a service's, such as a misspelled one."""
    return {
        variable: host
        for variable, value in environment
        if value and _LABEL.fullmatch(host := parse_host(value))
        if not (is_secret(variable, value) or looks_like_generated_secret(variable, value))
        if not (_FINGERPRINT.search(host) or PLACEHOLDER_PREFIX in value)
    }


def _is_service(host: str, names: Collection[str]) -> bool:
    full_name = extract_service_name(host)
    # The stack's name may precede the service's, and a network's may follow it.
    label = f"_{full_name.partition('.')[0]}"
    is_named = full_name in names or any(label.endswith(f"_{name}") for name in names)
    return is_named and _HOST.fullmatch(host) is not None


def fill_template(text: str, hosts: Mapping[str, str]) -> str:
    """Return a template with these hosts in the place of their variables."""
    return _VARIABLE.sub(lambda found: hosts.get(found[1] or found[2], found[0]), text)
