"""The data file of well-known images, and how image names select its entries."""

from __future__ import annotations

import pytest

from simswarm.worlds.sim.machine.known_images import find_known_image, load_known_images

OLD, NEW = ("/var/lib/postgresql/data",), ("/var/lib/postgresql/18/docker",)


@pytest.mark.parametrize(
    ("image", "data"),
    [
        ("postgres:9.6-alpine", OLD),
        ("library/postgres:17", OLD),
        ("registry.example:5000/hub/library/postgres:16@sha256:" + "0" * 64, OLD),
        ("timescale/timescaledb:2.23.0-pg18", NEW),
        ("postgres:18", NEW),
        ("postgres", NEW),
        ("shop/postgres:16", ()),
    ],
)
def test_registry_and_digest_are_ignored_and_the_tag_selects_the_version(image, data):
    known = find_known_image(image)
    assert (known.holds, known.data) == ("database", data)


@pytest.mark.parametrize(
    "image", ["shop/nginx", "registry.example/nginx", "percona/mysqld_exporter"]
)
def test_nothing_is_assumed_about_the_state_of_custom_builds_and_exporters(image):
    assert find_known_image(image).holds is None


def test_every_entry_has_a_source_and_only_verified_entries_declare_volumes():
    for entry in load_known_images():
        assert entry.source, entry.names
        assert not (entry.volumes and entry.source == "unverified"), entry.names
        assert all(path.startswith("/") for path in entry.data + entry.volumes), entry.names


def test_every_name_has_an_entry_for_its_newest_version():
    for entry in load_known_images():
        for name in entry.names:
            assert name in find_known_image(f"{name}:999").names
