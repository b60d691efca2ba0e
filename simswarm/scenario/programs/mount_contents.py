"""Infers from its paths what a writable mount contains.

Invariant: a mount holds data unless its paths show otherwise.
"""

from __future__ import annotations

import re
from typing import Literal, TypeAlias

from simswarm.swarm.model.specs import ContainerSpec, Mount

Content: TypeAlias = Literal["data", "certificates", "configuration", "sources", "logs", "system"]
"""`logs` includes caches. `system` is a socket, a device or a file of the node's own system."""

_SOCKETS = re.compile(r"^(/var)?/run(/|$)|\.sock$")
_HOST_SYSTEM = re.compile(
    r"^/(proc|sys|dev|cgroup|boot|lib/modules|(usr/(local/)?)?s?bin|usr/share/zoneinfo)(/|$)"
    r"|^/(etc|tmp|(var/)?run|var/log|var/lib/(docker(/volumes|/containers)?|containerd))?/?$"
    r"|^/etc/(hostname|hosts|localtime|timezone|machine-id|os-release|passwd|group)$|\.sock$"
)
"""Host paths that belong to the node's operating system."""
_CONFIGURATION_FILE = re.compile(
    r"\.(conf|config|cnf|cfg|ini|toml|ya?ml|xml|properties|env|hcl|vcl|alloy|template|tmpl"
    r"|sh|sql|py|php|js|rb|lua|html|pem|crt|key|htpasswd|htaccess)$"
    r"|(config|settings|credentials|definitions|package)[\w.-]*\.json$|/Caddyfile$"
)
_USUAL_DATA = re.compile(r"^/(var/lib/(?!docker|containerd)|var/opt/|bitnami/)|/(data|db)/?$")
"""Container paths where programs typically store data."""
_CONFIGURATION = re.compile(
    r"^(/usr/local)?/etc/(nginx|apache2|httpd|haproxy|caddy|php|mysql|postgresql|redis|prometheus"
    r"|alertmanager|promtail|grafana|ssl/certs|hostname|hosts|localtime|timezone)(/|$)"
    r"|^/(var/lib/docker|tmp)(/|$)|^/docker-entrypoint|/(node_modules|conf|conf\.d)/?$"
    r"|/traefik/dynamic|/logstash/(config|pipeline)"
)
"""Container paths that hold only configuration, scripts or temporary files."""
_LOGS = re.compile(r"^/var/(log|cache)(/|$)|/(logs?|cache|transcode)/?$|\.log$")
_CERTIFICATES = re.compile(r"/(certs?|certificates|ssl|tls|letsencrypt|\.?acme(\.\w+)?)(/|$)")
_ISSUES_CERTIFICATES = re.compile(r"acme|letsencrypt|certbot", re.IGNORECASE)
_APPLICATION_ROOT = re.compile(
    r"^(/usr/src|/opt|/srv|/home/node)?/(app|code)/?$|/src/?$|^/usr/share/nginx/html/?$"
)
_PROJECT = re.compile(r"^/stack(/|$)")
"""The host paths that a stack file gives relative to its own directory."""


def classify_path(path: str) -> Content:
    """Return what a directory or file of a container usually contains."""
    if _SOCKETS.search(path):
        return "system"
    if _CONFIGURATION_FILE.search(path) or path.startswith("/var/lib/grafana/dashboards"):
        return "configuration"
    if _USUAL_DATA.search(path):
        return "data"
    if _LOGS.search(path):
        return "logs"
    if _CERTIFICATES.search(path) and not path.startswith("/etc/ssl/certs"):
        return "certificates"
    return "configuration" if _CONFIGURATION.search(path) else "data"


def classify_mount(mount: Mount, container: ContainerSpec) -> Content:
    """Return what a mount of a container contains.

    Certificates that the operator provides in a host directory count as configuration.
    """
    content = classify_path(mount.target)
    if mount.kind != "bind":
        return content
    if _HOST_SYSTEM.search(mount.source):
        return "system"
    if _CONFIGURATION_FILE.search(mount.source):
        return "configuration"
    if _PROJECT.search(mount.source) and _APPLICATION_ROOT.search(mount.target):
        return "sources"
    if content == "certificates":
        words = (container.image, mount.source, mount.target, *container.args, *container.env)
        if not any(map(_ISSUES_CERTIFICATES.search, words)):
            return "configuration"
    return content
