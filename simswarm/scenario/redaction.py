"""Redacts the values of variables, while preserving the information that inference needs.

    DB_PASSWORD=hunter2                       f52fbd
    DATABASE_URL=postgres://me:pw@db/shop     FINGERPRINT-host-7bdc25
    PGDATA=/pgdata                            /pgdata

Simulations run on the redacted text, so a bundle replays without the secret. Hosts are stored as
fingerprints because the name of an external host can be a secret too. Inference compares them with
the fingerprints of the services' names.

Invariant: inference and `audit` conclude the same from a redacted value as from the real value. An
analysis that reads the value of another variable must add that variable to `_ANALYZED`.
"""

from __future__ import annotations

import re

from simswarm.scenario.host_names import hash_host_names
from simswarm.swarm.model.secrets_configs import fingerprint
from simswarm.worlds.sim.machine.known_images import is_data_variable

_ANALYZED = re.compile(
    r"(?i:TRAEFIK_\w+_(EXPOSEDBYDEFAULT=false|REFRESHSECONDS=[0-9]{1,6}s?))"
    r"|(?i:TRAEFIK_PROVIDERS_(SWARM|DOCKER)"
    r"((_SWARMMODE|_EXPOSEDBYDEFAULT)?=(true|false)|_(NETWORK|CONSTRAINTS)=.*|_ENDPOINT=[^@]*))"
    r"|CADDY_DOCKER_(MODE=(server|controller)|POLLING_INTERVAL=([0-9.]{1,6}(ms|s|m|h)){1,3})"
    r"|CADDY_DOCKER_PROXY_SERVICE_TASKS=(?i:true|yes|1)"
    r"|(KAFKA_LOG_DIR|N8N_USER_FOLDER)=/.*|\w*REPLICATION_MODE=(slave|replica)"
)
"""Environment variables of well-known images that are never secret, and are not redacted."""


def redact(name: str, value: bytes, *, prefix: str = "") -> str:
    """Return the text that replaces a variable's value in simulations and bundles.

    Args:
        name: The variable's name, which determines whether a bare word is a host.
        value: The real value.
        prefix: A string to put before the fingerprint.
    """
    text = value.decode(errors="replace")
    if text.startswith("/") and is_data_variable(name):
        return text
    if _ANALYZED.fullmatch(f"{name}={text}"):
        return text
    return prefix + fingerprint(value) + hash_host_names(name, text)
