"""Expand the templates in a task's environment, mounts, host name, secrets and configs.

    --hostname "{{.Service.Name}}-{{.Task.Slot}}"   --env "NODE={{.Node.Hostname}}"

The manager expands them for a fictitious task, to find errors before it stores a service. The agent
expands them for the real task when it creates the container.

Source: swarmkit template/context.go (NewContext), template/expand.go (ExpandContainerSpec);
manager/controlapi/service.go (validateContainerSpec).
The template language is implemented in `base/gotemplate.py`.
"""

from __future__ import annotations

import json
from collections.abc import Callable

from simswarm.swarm.base.errors import InvalidSpec, Unsupported
from simswarm.swarm.base.gotemplate import BadTemplate, Struct, render
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import NodeDescription, Task
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, SecretOrConfigSpec
from simswarm.swarm.model.specs import ContainerSpec, Mount

_EXPANDED_OPTIONS = {"labels": "volume labels", "driver_opts": "volume driver config"}
"""The mount option groups that support templates, mapped to their names in error messages."""


def expand_templates(task: Task, node: NodeDescription) -> ContainerSpec:
    """Return the container spec of a task with all templates expanded.

    Raises:
        InvalidSpec: a template is wrong or refers to a missing field; with Swarm's message.
    """
    spec = task.spec.container
    if not _has_template(spec):
        return spec
    context = _build_template_context(task, node)
    return replace(
        spec,
        env=tuple(_expand_variable(variable, context) for variable in spec.env),
        mounts=tuple(_expand_mount(mount, context) for mount in spec.mounts),
        hostname=_expand_string(spec.hostname, context, "expanding hostname failed"),
    )


def expand_payload_template(
    spec: SecretOrConfigSpec,
    task: Task,
    node: NodeDescription,
    read: Callable[[SecretOrConfigKind, str], bytes],
) -> bytes:
    """Return the content of a secret or config that has a template driver.

    `read` returns another secret or config of the task, by the name of its file.

    Raises:
        SimswarmError: the driver is unknown, or the template is wrong.
    """
    if spec.templating != "golang":
        raise InvalidSpec("unrecognized template type")
    # In reverse order, so that the first definition of a variable wins.
    variables = dict(text.partition("=")[::2] for text in reversed(task.spec.container.env))
    functions = {
        "secret": lambda file: read("secret", file).decode(errors="surrogateescape"),
        "config": lambda file: read("config", file).decode(errors="surrogateescape"),
        "env": lambda name: variables.get(name, ""),
    }
    template = spec.data.decode(errors="surrogateescape")
    text = render(template, _build_template_context(task, node), "expansion", functions)
    return text.encode(errors="surrogateescape")


def _has_template(spec: ContainerSpec) -> bool:
    texts = (
        spec.hostname,
        *spec.env,
        *(text for mount in spec.mounts for text in _list_mount_strings(mount)),
    )
    return any("{{" in text for text in texts)


def _list_mount_strings(mount: Mount) -> tuple[str, ...]:
    return mount.source, mount.target, *(value for _, value in mount.options)


def _build_template_context(task: Task, node: NodeDescription) -> Struct:
    """Build the template context: the service, node and task fields that a template can use."""
    platform = {"Architecture": node.architecture, "OS": node.os}
    return Struct(
        "*template.Context",
        {
            "Service": {
                "ID": task.service_id,
                "Name": task.service_name,
                "Labels": dict(task.service_labels),
            },
            "Node": {"ID": task.node_id, "Hostname": node.hostname, "Platform": platform},
            "Task": {
                "ID": task.id,
                "Name": task.name,
                "Slot": str(task.slot) if task.slot else task.node_id,
            },
        },
    )


def _expand_variable(text: str, context: Struct) -> str:
    name, equals, value = text.partition("=")
    if not equals:
        return text
    error_prefix = f"expanding env failed: expanding env {json.dumps(text, ensure_ascii=False)}"
    return f"{name}={_expand_string(value, context, error_prefix)}"


def _expand_mount(mount: Mount, context: Struct) -> Mount:
    source, target = (
        _expand_string(
            text, context, f'expanding mounts failed: expanding mount {field_name} "{text}"'
        )
        for field_name, text in (("source", mount.source), ("target", mount.target))
    )
    options = tuple((key, _expand_option(key, value, context)) for key, value in mount.options)
    return replace(mount, source=source, target=target, options=options)


def _expand_option(key: str, value: str, context: Struct) -> str:
    group, _, name = key.partition(".")
    if group not in _EXPANDED_OPTIONS:
        return value
    # Swarm's message shows the empty result in place of the template.
    entry = f'{_EXPANDED_OPTIONS[group]}: expanding map entry "{name}"=""'
    return _expand_string(value, context, f"expanding mounts failed: expanding {entry}")


def _expand_string(text: str, context: Struct, error_prefix: str) -> str:
    try:
        return render(text, context, "expansion")
    except (BadTemplate, Unsupported) as error:
        raise InvalidSpec(f"{error_prefix}: {error.message}") from None
