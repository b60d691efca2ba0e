"""Converts the `Privileges` of a service's containers, in both directions.

Source: moby daemon/cluster/convert/container.go, daemon/cluster/executor/container/container.go.
"""

from __future__ import annotations

import base64

from simswarm.docker.api.object_json import Json, omit_empty
from simswarm.swarm.base.engine import ContainerOptions, Security, SELinuxContext


def read_security(privileges: Json) -> Security | None:
    """Convert decoded `Privileges` but their credentials. Unknown modes become `default`."""
    for key, modes in (("Seccomp", ("unconfined", "custom")), ("AppArmor", ("disabled",))):
        if key in privileges and privileges[key].get("Mode") not in modes:
            privileges[key]["Mode"] = "default"
    context, seccomp = privileges.get("SELinuxContext"), privileges.get("Seccomp", {})
    security = Security(
        None if context is None else SELinuxContext(*context.values()),
        seccomp.get("Mode", ""),
        seccomp.get("Profile", b""),
        privileges.get("AppArmor", {}).get("Mode", ""),
        privileges.get("NoNewPrivileges", False),
    )
    return None if security == Security() else security


def privileges_json(options: ContainerOptions) -> Json:
    """Convert the credentials and security settings of a container; empty if it has neither."""
    credentials, security = options.credential_spec, options.security or Security()
    if credentials is None and options.security is None:
        return {}
    shown: Json = {"CredentialSpec": None, "SELinuxContext": None}
    if credentials is not None:
        places = {"Config": "", "File": "", "Registry": ""}
        shown["CredentialSpec"] = places | {credentials.source.title(): credentials.location}
    if (context := security.selinux) is not None:
        names = {"User": context.user, "Role": context.role, "Type": context.type}
        shown["SELinuxContext"] = {"Disable": context.disable, **names, "Level": context.level}
    profile = base64.b64encode(security.seccomp_profile).decode()
    return shown | omit_empty(
        Seccomp=omit_empty(Mode=security.seccomp, Profile=profile),
        AppArmor=omit_empty(Mode=security.apparmor),
        NoNewPrivileges=security.no_new_privileges,
    )
