"""Templates in a service's environment, mounts and host name."""

from __future__ import annotations

import pytest

from simswarm.swarm.agent.container import build_container_config
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.expansion import expand_templates
from simswarm.swarm.model.objects import NodeDescription
from simswarm.swarm.model.specs import ContainerSpec, Mount
from tests.swarm.agent.harness import build_task

NODE = NodeDescription("host-1")


def task_of(**spec):
    task = build_task()
    container = ContainerSpec("shop/web:1", **spec)
    return replace(
        task,
        slot=3,
        node_id="n1",
        service_labels=(("tier", "front"),),
        spec=replace(task.spec, container=container),
    )


def test_each_task_gets_its_own_values():
    task = task_of(
        env=(
            "WHERE={{.Node.Hostname}}/{{.Node.ID}}",
            "PLAIN",
            'T={{index .Service.Labels "tier"}}',
        ),
        mounts=(Mount("volume", "data-{{.Task.Slot}}", "/{{.Service.Name}}"),),
        hostname="{{.Service.Name}}-{{.Task.Slot}}",
    )
    config = build_container_config(task, NODE)
    assert config.env == ("WHERE=host-1/n1", "PLAIN", "T=front")
    assert config.hostname == f"{task.service_name}-3"
    (mount,) = expand_templates(task, NODE).mounts
    assert (mount.source, mount.target) == ("data-3", f"/{task.service_name}")


def test_a_global_service_has_its_node_for_a_slot():
    task = replace(task_of(hostname="{{.Task.Slot}}"), slot=0)
    assert expand_templates(task, NODE).hostname == "n1"


@pytest.mark.parametrize(
    ("spec", "words"),
    [
        ({"env": ("A={{",)}, 'expanding env "A={{": template: expansion:1: unclosed action'),
        ({"hostname": "{{.Node.Foo}}"}, "expanding hostname failed: template: expansion:1:"),
        (
            {"mounts": (Mount("volume", "{{.X}}", "/a"),)},
            "can't evaluate field X in type *template.Context",
        ),
    ],
)
def test_an_invalid_template_gets_swarmkits_error(spec, words):
    with pytest.raises(InvalidSpec) as raised:
        expand_templates(task_of(**spec), NODE)
    assert words in raised.value.message


def test_the_values_of_a_volumes_labels_and_driver_options_are_expanded():
    slot = "{{.Task.Slot}}"
    keys = ("driver", "driver_opts.device", f"labels.{slot}", "volume.subpath")
    volume = Mount("volume", "data", "/data", options=tuple((key, slot) for key in keys))
    (mount,) = expand_templates(task_of(mounts=(volume,)), NODE).mounts
    assert mount.options == tuple(zip(keys, (slot, "3", "3", slot), strict=True))
