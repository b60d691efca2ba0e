"""Stack files on a swarm without Raft."""

from __future__ import annotations

from tools.components.stack_files import stack_files


def test_a_stack_shows_what_it_creates():
    file = "version: '3.8'\nservices: {web: {image: 'nginx:1.27'}}\n"
    found = stack_files(
        {"client": "28.2.2", "files": {"s.yml": file}, "arguments": ["-c", "s.yml", "st"]}
    )
    assert found["stdout"] == "Creating network st_default\nCreating service st_web"
    assert list(found["objects"]) == ["network st_default", "service st_web"]
