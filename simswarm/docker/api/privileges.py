"""Converts the `Privileges` field of a container spec to and from Engine API JSON.

Source: moby daemon/cluster/convert/container.go, daemon/cluster/executor/container/container.go.
"""

from __future__ import annotations

import base64

from simswarm.docker.api.object_json import omit_empty
from simswarm.swarm.base.engine import ContainerOptions, Security, SELinuxContext
from simswarm.swarm.base.json_types import JsonObject


def read_security_options(privileges: JsonObject) -> Security | None:
    """Convert the `Privileges` JSON of a container spec to security settings.

    The credential spec inside `Privileges` is not converted here.
    """
    for key, modes in (("Seccomp", ("unconfined", "custom")), ("AppArmor", ("disabled",))):
        if key in privileges and privileges[key].get("Mode") not in modes:
            privileges[key]["Mode"] = "default"
    context = privileges.get("SELinuxContext")
    seccomp = privileges.get("Seccomp", {})
    security = Security(
        None if context is None else SELinuxContext(*context.values()),
        seccomp.get("Mode", ""),
        seccomp.get("Profile", b""),
        privileges.get("AppArmor", {}).get("Mode", ""),
        privileges.get("NoNewPrivileges", False),
    )
    return None if security == Security() else security


def privileges_to_json(options: ContainerOptions) -> JsonObject:
    """Convert a container's credential spec and security settings to JSON, if it has any."""
    credentials = options.credential_spec
    security = options.security or Security()
    if credentials is None and options.security is None:
        return {}
    result: JsonObject = {"CredentialSpec": None, "SELinuxContext": None}
    if credentials is not None:
        sources = {"Config": "", "File": "", "Registry": ""}
        result["CredentialSpec"] = sources | {credentials.source.title(): credentials.location}
    if (context := security.selinux) is not None:
        names = {"User": context.user, "Role": context.role, "Type": context.type}
        result["SELinuxContext"] = {"Disable": context.disable, **names, "Level": context.level}
    profile = base64.b64encode(security.seccomp_profile).decode()
    return result | omit_empty(
        Seccomp=omit_empty(Mode=security.seccomp, Profile=profile),
        AppArmor=omit_empty(Mode=security.apparmor),
        NoNewPrivileges=security.no_new_privileges,
    )
