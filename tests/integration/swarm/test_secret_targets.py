"""The target of a secret or config is normalized like any path."""

import pytest

import simswarm


@pytest.mark.parametrize(
    ("kind", "target", "path"),
    [
        ("secrets", "./db", "/run/secrets/db"),
        ("secrets", "/etc//app/../db", "/etc/db"),
        ("configs", "./db", "/db"),
    ],
)
def test_a_command_finds_the_file_under_its_normalized_path(kind, target, path):
    done = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 0, existing: {{{kind}: [db]}}}}
stack:
  {kind}: {{db: {{external: true}}}}
  services:
    web:
      image: busybox
      command: [sh, -c, "cat {path} && sleep 9999"]
      {kind}: [{{source: db, target: {target}}}]
expect: [{{converged: {{within: 30s}}}}]
""")
    assert done.verdict == "pass"
