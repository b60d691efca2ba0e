"""A verdict names what a real task would need to start, and nodes report their plugins."""

import pytest

import simswarm

ONE_NODE = {"managers": 1, "workers": 0}


def run(service, *, volumes=None, others=None, cluster=None, **keys):
    stack = {"services": {"app": {"image": "app:1", **service}, **(others or {})}}
    stack["volumes"] = {"files": volumes or {}}
    scenario = {"simswarm": 1, "cluster": ONE_NODE | (cluster or {}), "stack": stack}
    return simswarm.run(scenario | {"expect": [{"converged": {"within": "10s"}}]} | keys, seed=1)


def list_topics(result):
    return [
        assumption.topic for assumption in result.assumptions if "every node" in assumption.topic
    ]


def log(driver, **options):
    return {"logging": {"driver": driver, "options": options}}


MOUNT = {"volumes": ["files:/files"]}
READ = {"volumes": ["files:/files:ro"]}


@pytest.mark.parametrize(
    ("service", "keys", "topic"),
    [
        ({"volumes": ["./app.ini:/etc/app.ini:ro"]}, {}, "has ./app.ini"),
        ({"volumes": ["/a:/a", "/b:/b", "/c:/c", "/d:/d"]}, {}, "has /a, /b and 2 more"),
        ({"volumes": ["/var/run/docker.sock:/s", "/etc/localtime:/etc/localtime"]}, {}, None),
        ({"volumes": ["/srv/a:/a"]}, {"cluster": {"nodes": {"m1": {"folders": ["/srv"]}}}}, None),
        (MOUNT, {"volumes": {"driver": "cloudfile"}}, "has the volume driver cloudfile"),
        (MOUNT, {"volumes": {"driver": "local"}}, None),
        (MOUNT, {"volumes": {"driver": "a"}, "cluster": {"volume_plugins": {"a": {}}}}, None),
        (log("fluentd"), {}, "reaches the log server localhost:24224"),
        (log("fluentd", **{"fluentd-async": "true"}), {}, None),
        (
            log("gelf", **{"gelf-address": "udp://logs:12201"}),
            {},
            "reaches the log server logs:12201",
        ),
        (
            log("splunk", **{"splunk-url": "https://me:pw@logs/a", "splunk-token": "t"}),
            {},
            "reaches the log server logs",
        ),
        (log("syslog", **{"syslog-address": "unix:///dev/log"}), {}, None),
        (READ, {}, "has the files of the volume files"),
        (READ, {"others": {"writer": {"image": "app:1", **MOUNT}}}, None),
    ],
    ids=str,
)
def test_a_pass_names_what_every_node_is_assumed_to_have(service, keys, topic):
    result = run(service, **keys)
    assert result.verdict == "pass"
    assert list_topics(result) == ([] if topic is None else [f"every node {topic}"])


@pytest.mark.parametrize(
    ("service", "keys", "is_assumed"),
    [
        ({}, {}, True),
        ({}, {"images": {"app:1": {"healthy": "2s"}}}, True),
        ({"healthcheck": {"disable": True}}, {}, False),
        ({}, {"begin": "converged"}, False),
    ],
)
def test_an_image_that_starts_is_assumed_to_have_no_health_check(service, keys, is_assumed):
    keys = [assumption.key for assumption in run(service, **keys).assumptions]
    assert ("model.image_health_check" in keys) == is_assumed


def test_a_task_without_its_log_plugin_stays_pending_and_breaks_no_invariant():
    result = run(log("loki"), until="20s")
    assert all(invariant.holds for invariant in result.invariants)
    hints = [remark.message for remark in result.remarks if remark.effect == "hint"]
    assert "install the missing plugin of app" in " ".join(hints)


@pytest.mark.parametrize(("plugins", "verdict"), [({"cloudfile": {}}, "pass"), ({}, "fail")])
def test_nodes_report_their_volume_plugins(plugins, verdict):
    mount = "type=volume,source=uploads,target=/uploads,volume-driver=cloudfile"
    events = [{"id": "create", "at": "1s", "docker": f"service create -d --mount {mount} app:1"}]
    expect = [{"converged": {"after": "create", "within": "10s"}}]
    result = run({}, cluster={"volume_plugins": plugins}, events=events, expect=expect)
    assert result.verdict == verdict
