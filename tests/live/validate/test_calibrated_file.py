"""The calibrated file refers to the user's own files, wherever it is written."""

from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.cli.options import build_overrides
from simswarm.live.container_support import check_container_support
from simswarm.scenario.loading.linked import link_scenario
from simswarm.scenario.loading.load import load_scenario, read_scenario, require_valid
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario_data
from simswarm.scenario.specs import list_stacks
from tests.live.validate.fabricated import posing

STACK = (
    "{services: {web: {image: 'x:${TAG}', secrets: [key], env_file: web.env,"
    " environment: ['A=${DB_PASSWORD}']}}, secrets: {key: {file: ./key}}}"
)
HEAD = "simswarm: 1\nenv_file: prod.env\n"
FORMS = [
    "stack: ./stack.yml",
    "stack: [stack.yml, more.yml]",
    "stack: {shop: ./stack.yml}",
    f"stack: {STACK}",
    f"stack: {{shop: {STACK}, more: [stack.yml, more.yml]}}",
    "events: [{at: 1s, deploy: ./stack.yml}]",
    "events: [{at: 1s, deploy: {shop: ./stack.yml}}]",
    "events: [{at: 1s, deploy: {name: shop, stack: [stack.yml, more.yml], prune: true}}]",
    f"events: [{{at: 1s, deploy: {STACK}}}]",
    f"events: [{{at: 1s, deploy: {{shop: {STACK}}}}}]",
    "events: [{at: 1s, docker: stack deploy -c stack.yml --compose-file=more.yml shop}]",
    "events: [{at: 1s, docker: {command: stack deploy -c stack.yml shop, env: {OTHER: 1}}}]",
]


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("app").mkdir()
    Path("app/key").write_text("tulip-key")
    Path("app/web.env").write_text("MODE=fast\n")
    Path("app/prod.env").write_text("TAG=1\nDB_PASSWORD=tulip-variable\n")
    Path("app/stack.yml").write_text(STACK)
    Path("app/more.yml").write_text("services: {web: {deploy: {replicas: 2}}}")


def link(text, out, settings=None):
    source = Path("app/a.yaml")
    source.write_text(text)
    Path(out).parent.mkdir(exist_ok=True)
    scenario = load_scenario(source, settings)
    data, left_out = link_scenario(scenario, source, settings or {}, Path(out).parent)
    Path(out).write_text(format_scenario_data(data))
    return left_out


def load_for_live_run(file):
    return require_valid(*read_scenario(file, {}, keep_secrets=True)).scenario


def list_placeholder_warnings(scenario):
    findings = check_container_support(scenario, [])
    return [message for _, _, message, _ in findings if "placeholder" in message]


@pytest.mark.parametrize("out", ["app/b.yaml", "b.yaml", "far away/b.yaml"])
@pytest.mark.parametrize("form", FORMS)
def test_the_file_follows_stacks_secrets_and_env_files(form, out):
    link(f"{HEAD}{form}\n", out)
    assert "tulip" not in Path(out).read_text()
    Path("app/key").write_text("new key")
    Path("app/prod.env").write_text("TAG=2\nDB_PASSWORD=new password\n")
    Path("app/web.env").write_text("MODE=slow\n")
    scenario = load_for_live_run(out)
    stacks = [stack for _, stack in list_stacks(scenario)]
    assert stacks
    for stack in stacks:
        container = stack.services[0].task.container
        assert container.image == "x:2"
        assert set(container.env) == {"A=new password", "MODE=slow"}
        assert stack.config.secrets[0][1].data == b"new key"
    assert not list_placeholder_warnings(scenario)


def test_the_file_of_a_commands_secret_is_followed():
    link("simswarm: 1\nevents: [{at: 1s, docker: secret create key ./key}]\n", "b.yaml")
    assert load_for_live_run("b.yaml").events[0].docker.payload.data == b"tulip-key"


def test_options_are_kept_unless_they_change_a_stack_file():
    Path("late.env").write_text("TAG=7\n")
    inside = "stack.services.web.deploy.replicas"
    settings = build_overrides(
        ["cluster.workers=4", f"{inside}=3"], ["DB_PASSWORD=tulip-flag"], [Path("late.env")]
    )
    left_out = link(f"{HEAD}stack: stack.yml\nenv: {{TAG: 5}}\n", "out/b.yaml", settings)
    assert left_out == {inside: 3}
    assert "tulip" not in Path("out/b.yaml").read_text()
    Path("late.env").write_text("TAG=8\n")
    scenario = load_for_live_run("out/b.yaml")
    assert (scenario.cluster.workers, scenario.services[0].task.container.image) == (4, "x:8")
    assert list_placeholder_warnings(scenario) == [
        "'web' runs a real image, but gets a placeholder for A"
    ]


@pytest.mark.parametrize(
    ("text", "name"),
    [
        (
            "stack: {services: {web: {image: 'x:1', secrets: [db]}},"
            " secrets: {db: {external: true}}}",
            "db",
        ),
        (
            "stack: {services: {web: {image: 'x:1', environment: {PASSWORD: hidden-5f2a91}}}}",
            "PASSWORD",
        ),
        (
            "missing_files: [./c]\nstack: {shop: {services: {web: {image: 'x:1', configs: [c]}},"
            " configs: {c: {file: ./c}}}}",
            "shop_c",
        ),
    ],
)
def test_only_a_real_image_is_warned_of_a_placeholder(text, name):
    scenario = load_for_live_run(f"simswarm: 1\n{text}\n")
    (warning,) = list_placeholder_warnings(scenario)
    assert warning.endswith(f"a placeholder for {name}")
    assert "placeholder" not in repr(list(check_container_support(scenario, ["x:1"])))


def test_a_real_image_that_needs_the_config_of_a_saved_run_is_refused():
    stack = "{services: {web: {image: 'x:1', configs: [c]}}, configs: {c: {file: app/key}}}"
    text = f"simswarm: 1\nstack: {stack}\n"
    assert not list_placeholder_warnings(load_for_live_run(text))
    saved = load_for_live_run(format_locked_scenario(load_scenario(text)))
    hints = [hint for code, _, _, hint in check_container_support(saved, []) if code == "E401"]
    assert hints == ["a saved run has only its fingerprint; run the original scenario file instead"]


def test_a_locked_scenario_has_placeholders():
    Path("app/a.yaml").write_text(f"{HEAD}stack: stack.yml\n")
    lock = format_locked_scenario(load_scenario("app/a.yaml"))
    assert len(list_placeholder_warnings(load_for_live_run(lock))) == 2


@pytest.mark.slow
def test_the_calibrated_file_fails_once_the_stack_is_broken(capsys):
    text = f"{HEAD}stack: ./stack.yml\nexpect: [{{converged: {{within: 30s}}}}]\n"
    Path("app/a.yaml").write_text(text)
    posing(text="app/a.yaml").save("a.swrun")
    options = ["--bundle", "a.swrun", "--columns", "live", "--calibrate", "far/away.yaml"]
    run(["validate", "app/a.yaml", *options])
    assert "too few" in capsys.readouterr().out
    assert "tulip" not in Path("far/away.yaml").read_text()
    assert run(["run", "far/away.yaml"]) == 0
    Path("app/stack.yml").write_text(STACK.replace("secrets: [key]", "command: 'false'"))
    assert run(["run", "far/away.yaml"]) == 1
