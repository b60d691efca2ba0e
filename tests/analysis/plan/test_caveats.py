"""`plan` names the risks to a service's data that its simulation doesn't decide."""

import pytest

from simswarm.scenario.loading.load import load_scenario
from tests.analysis.plan.test_plan import DB, planned

PIN = ", deploy: {placement: {constraints: [node.labels.db == true]}}"
QUEUE = "image: 'rabbitmq:3.13', volumes: ['data:/var/lib/rabbitmq']" + PIN


@pytest.mark.parametrize("old", [DB, DB + PIN.replace("db", "bd")])
def test_a_new_pin_depends_on_the_assumed_labels(tmp_path, old):
    (caveat,) = planned(tmp_path, old, DB + PIN).caveats
    assert "constraints of db change" in caveat
    assert "--on" in caveat
    assert "--against" in caveat


def test_a_described_cluster_decides_the_effect_of_a_new_pin(tmp_path):
    nodes = "{m1: {labels: {db: 'true'}}}"
    on = load_scenario(f"simswarm: 1\ncluster: {{managers: 1, workers: 0, nodes: {nodes}}}")
    assert planned(tmp_path, DB, DB + PIN, on=on).caveats == ()


def test_a_new_image_may_not_accept_the_data(tmp_path):
    (caveat,) = planned(tmp_path, DB + PIN, DB.replace(":1", ":2") + PIN).caveats
    assert "whether db:2 can use the data of db:1" in caveat
    assert "audit NEW --against OLD" in caveat


def test_a_service_without_data_has_no_caveats(tmp_path):
    assert planned(tmp_path, "image: 'db:1'", "image: 'db:2'" + PIN).caveats == ()


def test_a_first_hostname_is_a_caveat_instead_of_a_loss(tmp_path):
    plan = planned(tmp_path, QUEUE, f"{QUEUE}, hostname: 3f9c2a71be04")
    assert plan.data_left_behind == ()
    (caveat,) = plan.caveats
    assert "only if 3f9c2a71be04 is the current host name" in caveat
