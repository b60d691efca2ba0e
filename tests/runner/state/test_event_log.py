"""The event log answers for live runs and served swarms, too."""

import pytest

from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario


def start(event):
    text = f"simswarm: 1\ncluster: {{managers: 1, workers: 0}}\nevents: [{event}]\n"
    runner = ScenarioRunner(load_scenario(text))
    runner.form()
    return runner


@pytest.mark.parametrize(("host_fault", "count"), [("", 0), ("a disk stalled", 1)])
def test_the_latest_command_counts_if_it_failed_during_a_host_fault(host_fault, count):
    runner = start("{every: 2s, docker: network create -d overlay once}")
    runner.advance(5 * 10**9)  # The first command succeeds, and all later ones fail.
    runner.state.host_fault = host_fault
    runner.advance(7 * 10**9)
    log = runner.state.event_log
    assert len(list(log.find_commands_failed_during_host_fault())) == count
    assert log.find_known_failures() == []
