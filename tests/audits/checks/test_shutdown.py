"""A container that needs longer to stop than its grace period is killed in every deploy."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.shutdown import list_shutdown_probes
from simswarm.scenario.programs.queue_workers import is_queue_worker
from simswarm.swarm.model.specs import ContainerSpec
from tests.audits.probed import TWO_NODES, run_experiments, set_up, with_baseline

WORKER = {"image": "app:1", "command": "celery -A shop worker"}
START_FIRST = {"deploy": {"update_config": {"order": "start-first"}}}


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("celery -A shop.celery worker -l info", True),
        ("bundle exec sidekiq -C config/sidekiq.yml", True),
        ("rq worker high default", True),
        ("php artisan queue:work --tries=3", True),
        ("php bin/console messenger:consume async", True),
        ("celery -A shop beat", False),
        ("celery -A worker flower", False),
        ("gunicorn --worker-class gevent shop", False),
        ("sidekiq_exporter", False),
    ],
)
def test_queue_workers_are_recognized_by_their_command(command, expected):
    assert is_queue_worker(ContainerSpec("app:1", args=tuple(command.split()))) == expected


@pytest.mark.parametrize(
    ("service", "image"),
    [
        ({"image": "app:1"}, {}),
        (WORKER | {"stop_grace_period": "15s"}, {}),
        (WORKER, {"stop": "2s"}),
        (WORKER | {"stop_grace_period": "1m"}, {"stop": "45s"}),
        (WORKER | {"stop_signal": "SIGQUIT"}, {"sigterm": "ignore"}),
    ],
)
def test_a_container_that_stops_in_time_is_not_probed(tmp_path, service, image):
    setup = set_up(tmp_path, {"app": service}, images={"app:1": image})
    assert list(list_shutdown_probes(setup)) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("service", "image", "fix", "is_assumed"),
    [
        (WORKER, {}, ["1m"], True),
        (WORKER | {"stop_grace_period": "5s"}, {}, ["1m"], True),
        ({"image": "app:1", "stop_grace_period": "5s"}, {"sigterm": "ignore"}, [], False),
        (WORKER | START_FIRST, {"sigterm": "finish", "listen": "40s"}, ["1m"], True),
        ({"image": "app:1", "stop_grace_period": "20s"}, {"stop": "25s"}, ["35s"], False),
        ({"image": "app:1"}, {"sigterm": "ignore"}, [], False),
    ],
)
def test_the_run_confirms_the_kill(tmp_path, service, image, fix, is_assumed):
    setup = set_up(tmp_path, {"app": service}, images={"app:1": image}, cluster=TWO_NODES)
    (probe,) = list_shutdown_probes(with_baseline(setup))
    (finding,) = run_experiments(setup, [probe])
    assert (finding.severity, finding.check) == ("blip", "stop-timeout")
    assert (list(probe.fix_keys.values()), bool(finding.assumptions)) == (fix, is_assumed)
