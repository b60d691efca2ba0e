"""Tell servers from commands that run once, such as migrations and imports.

A stack file doesn't say which is which, and the two mistakes have different costs. So there are two
questions: `may_run_once` is true in doubt and withholds fixes, while `guess_why_it_ends` needs
evidence and withholds the experiments.
"""

from __future__ import annotations

import re

from simswarm.scenario.inference import ONE_SHOT, named_hosts
from simswarm.scenario.services import KnownService, Services
from simswarm.swarm.base.time import MINUTE
from simswarm.swarm.model.specs import RestartCondition, RestartPolicy

_PERIODIC = 10 * MINUTE
"""With such a restart delay, a service is a job that repeats."""
_CHORE = re.compile(r"(?<![a-z])(certonly|renew|import|load|dump|backup|restore|upgrade|once)")
"""Words of commands that end, even if their service publishes a port."""
_SERVER_COMMAND = re.compile(
    # These names count only as the program: in `createdb postgres`, one is an argument.
    r"^(exec |\S*entrypoint\S* )*(\S*/)?"
    r"(postgres|mysqld|mariadbd|mongod|etcd|memcached|nginx|httpd|haproxy|php-fpm)(\s|$)"
    r"|(^|[\s/])(g?unicorn|uvicorn|uwsgi|daphne|puma|serve|(\w+-|run)?server(\.\w+)?|start)(\s|$)"
    r"|(^|[\s/])(worker(\.\w+)?|sidekiq|queue:work)(\s|$)"
)
_EXITS = re.compile(
    r"(^|\s)--(initialize(-insecure)?|repair|(run-)?once|version|burst|stop-when-empty)(\s|$)"
    r"|nginx -t"
)
"""Flags with which a server does one thing and exits."""


def runs_server_command(service: KnownService) -> bool:
    """Return True if a service runs its image's own program, or a well-known server command."""
    container = service.spec.task.container
    # In `migrate && gunicorn app`, the last command is the one that keeps running.
    script = " ".join((*container.command, *container.args)).strip("; \n")
    command = re.split(r"&&|[;\n]", script)[-1].strip()
    if _EXITS.search(command):
        return False
    if not command or command.startswith("-"):
        return True
    command = re.sub(r"\bcelery (-A|--app)[ =]\S+", "celery", command)
    # Only the words before the first flag name the program: not so in `psql -U postgres`.
    program = re.sub(r"^\S*sh -\w*c ", "", command).partition(" -")[0]
    return _SERVER_COMMAND.search(program) is not None and not _CHORE.search(program)


def may_run_once(
    service: KnownService, services: Services, *, is_exposed: bool, has_server_image: bool
) -> bool:
    """Return True if a service limits its restarts, and nothing shows that it is a server.

    Args:
        service: The service.
        services: All services of the stack.
        is_exposed: True if it publishes a port or is behind a proxy.
        has_server_image: True if its image is a well-known server.
    """
    restart, health = _restart_policy(service), service.spec.task.container.health
    is_limited = restart.condition != RestartCondition.ANY or restart.max_attempts > 0
    if not is_limited and not _is_periodic(restart):
        return False
    if ONE_SHOT.search(service.name):
        return True
    # `depends_on` is no evidence: it is also how a server waits for its migration.
    is_called = any(
        service in services.named(mention.host)
        for caller in services
        if caller is not service
        for mention in named_hosts(caller.spec, services)
    )
    if runs_server_command(service):
        has_health_check = health is not None and not health.is_off
        return not (is_exposed or is_called or has_server_image or has_health_check)
    container = service.spec.task.container
    command = " ".join((*container.command, *container.args))
    if ONE_SHOT.search(command) or _CHORE.search(command) or _EXITS.search(command):
        return True
    # A one-off command often inherits image, health check and proxy labels from a YAML anchor.
    has_own_labels = not any(
        other is not service and other.spec.labels == service.spec.labels for other in services
    )
    return not (service.ports or is_called or (is_exposed and has_own_labels))


def guess_why_it_ends(service: KnownService) -> str | None:
    """Return why a service that gets no requests seems not to run all the time; else None."""
    restart, container = _restart_policy(service), service.spec.task.container
    if _is_periodic(restart):
        return "seems to be a job that repeats"
    if restart.condition == RestartCondition.ANY:
        return None
    words = " ".join((service.name, *(() if container.health else container.args)))
    is_never_restarted = restart.condition == RestartCondition.NONE and container.health is None
    return "seems to run once" if is_never_restarted or ONE_SHOT.search(words) else None


def _restart_policy(service: KnownService) -> RestartPolicy:
    return service.spec.task.restart or RestartPolicy()


def _is_periodic(restart: RestartPolicy) -> bool:
    return (restart.delay or 0) >= _PERIODIC
