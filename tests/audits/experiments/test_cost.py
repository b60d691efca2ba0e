"""An experiment on one service runs only what can change its outcome, and only once."""

from dataclasses import replace

import pytest

from simswarm.audits.auditor import Auditor
from simswarm.audits.checks.findings import build_findings
from simswarm.audits.experiments import observation
from simswarm.audits.experiments.jobs import JobRunner
from simswarm.audits.experiments.kinds import Baseline, Patch, Release, TaskExit
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.planning import list_experiments
from simswarm.audits.experiments.scenarios import build_job, select_services
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.report import summarize_effects
from simswarm.audits.services.profiles import build_profiles
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_data
from tests.audits.audited import InProcess, audited, subject_of
from tools.benchmarks.audit import STACKS

WEB = {"image": "nginx", "ports": ["80:80"], "deploy": {"replicas": 2}}
APP = {"image": "app:1", "deploy": {"replicas": 2}}
SMALL = {"managers": 1, "workers": 1}
RELEASE = Release("web", "good")


def set_up(audit_input):
    return Setup(audit_input, build_profiles(audit_input))


def with_baseline(setup):
    return replace(setup, baseline=observe(build_job(setup, Baseline())))


def list_running(setup, experiment):
    """Return the services in the experiment's scenario, which must be valid."""
    return {spec.name for spec in load_data(build_job(setup, experiment).scenario).services}


def test_a_release_runs_the_services_on_its_route(tmp_path):
    web = WEB | {"image": "web:1", "environment": {"API_URL": "http://api", "DB_HOST": "db"}}
    setup = set_up(subject_of(tmp_path, {"web": web, "api": APP, "db": APP, "other": APP}))
    assert list_running(setup, Release("api", "good")) == {"web", "api"}
    assert list_running(setup, RELEASE) == {"web"}
    assert select_services(setup, TaskExit("api")) == {"api"}
    assert list_running(setup, Patch()) == {"web", "api", "db", "other"}


def test_a_release_runs_what_the_service_needs_even_indirectly(tmp_path):
    db = APP | {"networks": {"default": {"aliases": ["store"]}}}
    needs = {"web": "api", "api": "store", "other": "web"}
    applications = {name: {"needs": {needed: "exit"}} for name, needed in needs.items()}
    services = {"web": WEB, "api": APP, "db": db, "other": APP}
    setup = set_up(subject_of(tmp_path, services, applications=applications))
    assert list_running(setup, RELEASE) == {"web", "api", "db"}


def test_a_release_runs_the_alternatives_of_a_call(tmp_path):
    applications = {"web": {"calls": [{"any_of": ["left", "right"]}]}}
    services = {"web": WEB, "left": APP, "right": APP, "other": APP}
    setup = set_up(subject_of(tmp_path, services, applications=applications))
    assert list_running(setup, Release("left", "good")) == {"web", "left", "right"}


def test_a_release_runs_the_sender_of_its_requests(tmp_path):
    traffic = [{"from": "sender", "to": "web", "via": "vip", "rate": "5/s"}]
    setup = set_up(subject_of(tmp_path, {"web": APP, "sender": APP, "other": APP}, traffic=traffic))
    assert list_running(setup, RELEASE) == {"web", "sender"}


def test_a_release_runs_the_rivals_for_a_host_port(tmp_path):
    def publish(port, *constraints):
        ports = [{"target": 80, "published": port, "mode": "host"}]
        deploy = {"placement": {"constraints": [*constraints]}}
        return {"image": "nginx", "ports": ports, "deploy": deploy}

    services = {
        "web": publish(80, "node.role == worker"),
        "rival": publish(80, "node.role == worker"),
        "elsewhere": publish(80, "node.role == manager"),
        "other": publish(81),
    }
    assert list_running(set_up(subject_of(tmp_path, services)), RELEASE) == {"web", "rival"}


@pytest.mark.parametrize(
    ("order", "others_memory", "running"),
    [
        ("start-first", "2G", {"web", "other"}),
        ("start-first", "1G", {"web"}),
        ("stop-first", "2G", {"web"}),
    ],
)
@pytest.mark.slow
def test_reservations_matter_only_if_an_extra_task_may_not_fit(
    tmp_path, order, others_memory, running
):
    def reserve(memory):
        resources = {"reservations": {"memory": memory}}
        return {
            "image": "app",
            "deploy": {"resources": resources, "update_config": {"order": order}},
        }

    cluster = {"managers": 1, "workers": 0, "nodes": {"m1": {"memory": "3584M"}}}
    services = {"web": reserve("1G"), "other": reserve(others_memory)}
    setup = with_baseline(set_up(subject_of(tmp_path, services, cluster=cluster)))
    assert list_running(setup, RELEASE) == running


def test_a_fix_changes_only_the_jobs_of_its_service(tmp_path):
    original = subject_of(tmp_path, {"web": WEB, "db": APP})
    pin = {"db": {"deploy": {"placement": {"constraints": ["node.labels.db == true"]}}}}
    before = set_up(original)
    after = set_up(original.with_override(pin, {"db": "w1"}))
    assert build_job(before, RELEASE) == build_job(after, RELEASE)
    assert build_job(before, Release("db", "good")) != build_job(after, Release("db", "good"))


def test_two_versions_of_a_stack_share_the_jobs_of_unchanged_services(tmp_path):
    web = "  web: {image: nginx, ports: ['80:80']}\n"
    (tmp_path / "old.yml").write_text(f"version: '3.9'\nservices:\n{web}  db: {{image: app}}\n")
    (tmp_path / "new.yml").write_text(
        f"version: '3.9'\nvolumes: {{files: {{}}}}\nnetworks: {{back: {{}}}}\nservices:\n{web}"
        "  db: {image: app, volumes: ['files:/data'], networks: [back], "
        "deploy: {placement: {constraints: [node.labels.db == true]}}}\n"
    )
    old, new = (
        build_job(set_up(read_audit_input([tmp_path / name], InputOptions())), RELEASE)
        for name in ("old.yml", "new.yml")
    )
    assert old == new


def test_equal_jobs_are_one_run(tmp_path):
    job = build_job(set_up(subject_of(tmp_path, {"web": WEB}, cluster=SMALL)), Baseline())
    calls = []
    runner = JobRunner(InProcess(), lambda *arguments: calls.append(arguments))
    runner.run([job, replace(job)])
    runner.run([job])
    assert calls == [(1, 1, "")]


@pytest.mark.slow
def test_the_simulated_tasks_grow_linearly_with_the_services():
    def count_tasks(name):
        setup = with_baseline(set_up(read_audit_input([STACKS / name], InputOptions())))
        return sum(
            setup.profiles[service].tasks
            for experiment in list_experiments(setup)
            for service in select_services(setup, experiment)
        )

    assert count_tasks("stack-40.yml") <= 6 * count_tasks("stack-8.yml")


@pytest.mark.slow
def test_the_invariants_do_not_change_an_observation(tmp_path, monkeypatch):
    job = build_job(set_up(subject_of(tmp_path, {"web": WEB})), Patch())
    checked = observe(job)
    monkeypatch.setattr(observation, "ScenarioRunner", ScenarioRunner)
    assert observe(job) == checked


@pytest.mark.slow
def test_findings_are_announced_before_fixes_are_tested(tmp_path):
    phases, announced = [], []
    auditor = Auditor(
        InProcess(),
        lambda _done, _planned, phase: phases.append(phase),
        lambda entries: announced.append(({*phases}, [entry.finding for entry in entries])),
    )
    report = auditor.audit(subject_of(tmp_path, {"app": APP}, cluster=SMALL))
    assert announced == [({"experiments"}, report.findings)]
    assert phases[-1] == "testing the fixes"
    assert report.runs == len(phases)


@pytest.mark.slow
def test_a_deploy_can_lose_local_data_even_if_one_deploy_kept_it(tmp_path):
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
    setup = with_baseline(set_up(subject_of(tmp_path, {"db": db}, cluster=SMALL)))
    relocated = Release("db", "relocated")
    assert relocated in list_experiments(setup)
    moved = observe(build_job(setup, relocated))
    stayed = replace(moved, services={"db": replace(moved.services["db"], has_lost_data=False)})
    observations = {Release("db", "good"): stayed, relocated: moved}
    assert summarize_effects(setup, observations)["db"]["deploy"].has_lost_data
    assert ("data-left-behind", "db") in [item.key for item in build_findings(setup, observations)]


@pytest.mark.slow
def test_a_deploy_keeps_the_data_of_a_pinned_service(tmp_path):
    deploy = {"placement": {"constraints": ["node.hostname == w1"]}}
    db = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"], "deploy": deploy}
    assert not audited(tmp_path, {"db": db}, cluster=SMALL).effects["db"]["deploy"].has_lost_data
