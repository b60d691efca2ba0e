"""A run that ends before a service has converged says so."""

import pytest

import simswarm


def list_notes(*commands: str, until: str) -> list[str]:
    events = ", ".join(f"{{at: 1s, docker: '{command}'}}" for command in commands)
    run = simswarm.run(f"""simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 0}}
stack: {{services: {{web: {{image: 'web:1', deploy: {{replicas: 2}}}}}}}}
events: [{events}]
until: {until}
""")
    assert run.verdict == "pass"
    return run.result["warnings"]


@pytest.mark.parametrize(
    ("command", "note"),
    [
        (
            "service create --detach --name backup --mode replicated-job alpine sleep 30",
            "backup hadn't converged at the end: backup 0/1 complete",
        ),
        (
            "service update --detach --image web:2 --update-delay 25s web",
            "web hadn't converged at the end: web is being updated",
        ),
    ],
)
def test_a_service_that_misses_no_task_gets_a_note_until_it_has_converged(command, note):
    assert list_notes(command, until="20s") == [note]
    assert list_notes(command, until="2m") == []
