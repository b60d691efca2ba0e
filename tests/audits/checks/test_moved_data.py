"""Data directories that move with an image's default command, or with the target of a mount."""

from __future__ import annotations

import pytest

from tests.audits.test_comparison import compare
from tests.audits.test_deploy_over_old_stack import deploy, stack

pytestmark = pytest.mark.slow

PROMETHEUS, ALERTMANAGER = "prom/prometheus:v2.54.0", "prom/alertmanager:v0.27.0"
CONFIG = "--config.file=/etc/settings.yml"


def server(image, target, *flags):
    pin = {"placement": {"constraints": ["node.hostname == w1"]}}
    volumes = [f"rows:{target}"]
    return {"db": {"image": image, "volumes": volumes, "command": list(flags), "deploy": pin}}


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (server(PROMETHEUS, "/prometheus/data", CONFIG), server(PROMETHEUS, "/prometheus", CONFIG)),
        (server(PROMETHEUS, "/prometheus"), server(PROMETHEUS, "/prometheus", CONFIG)),
        (server(ALERTMANAGER, "/alertmanager"), server(ALERTMANAGER, "/alertmanager", CONFIG)),
    ],
)
def test_a_command_without_the_storage_flag_uses_a_subdirectory(tmp_path, old, new):
    (finding,) = deploy(tmp_path, stack(old["db"]), stack(new["db"]), nodes=2).findings
    assert finding.severity == "data"


def test_a_mount_that_moves_with_the_data_directory_is_left_to_review(tmp_path):
    old = server(PROMETHEUS, "/prometheus/data", CONFIG)
    new = server(PROMETHEUS, "/prometheus", CONFIG, "--storage.tsdb.path=/prometheus")
    report = compare(tmp_path, old, new)
    assert report.decide_verdict() == "pass"
    assert report.reviews == (("db", ("command", "volumes")),)
