"""A warning names each private file that a scenario reads: the run's bundle would contain it."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.runner.cluster import Cluster
from simswarm.runner.fork import fork_scenario
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import check, load_locked, load_scenario
from simswarm.scenario.secrets_configs import Files, LockedFiles, StackFiles
from simswarm.scenario.text.files import NamedFiles
from simswarm.swarm.base.errors import PrivateFileWarning
from simswarm.sweeps.sweep import plan


@pytest.mark.parametrize(
    ("place", "text", "mode", "why"),
    [
        ("../outside", "x", 0o644, "it is outside"),
        ("link", "x", 0o644, "it is outside"),
        ("key.pem", "-----BEGIN EC PRIVATE KEY-----", 0o644, "the file contains a private key"),
        ("closed", "x", 0o600, "only the file's owner may read it"),
        ("open", "x", 0o644, ""),
    ],
)
@pytest.mark.parametrize(
    "use",
    [
        "stack: {services: {web: {image: 'a:1'}}, configs: {c: {file: FILE}}}",
        "events: [{at: 0s, docker: config create c FILE}]",
        "events: [{at: 0s, docker: service create --name a --env-file FILE a:1}]",
    ],
    ids=["stack", "config", "variables"],
)
def test_private_files_are_named_before_they_are_given_away(tmp_path, place, text, mode, why, use):
    folder = tmp_path / "folder"
    folder.mkdir(mode=0o755)
    (folder / "link").symlink_to(tmp_path / "outside")
    file = folder / place
    file.write_text(text)
    file.chmod(mode)
    scenario = folder / "t.yaml"
    scenario.write_text(f"simswarm: 1\ncluster: {{managers: 1}}\n{use.replace('FILE', place)}\n")
    said = [problem.message for problem in check(scenario) if problem.code == "W214"]
    assert len(said) == bool(why)
    assert all(why in message and place in message for message in said)
    assert [warning for warning in load_scenario(scenario).warnings if "bundle" in warning] == said


STACK = "version: '3.9'\nservices: {web: {image: 'a:${TAG:-1}'}}\n"
VARIABLES = "TAG=2\nPASSED=passed-on\nUNUSED=nobody-asks\n# OLD=in-a-comment\n"
HEAD = "simswarm: 1\ncluster: {managers: 1, workers: 0}\nuntil: 2s\n"


@pytest.fixture
def scenario(tmp_path, monkeypatch):
    """Enter a project, and return the path of its scenario. Some files are outside of it."""
    folder = tmp_path / "project"
    folder.mkdir()
    monkeypatch.chdir(folder)
    (tmp_path / "prod.yml").write_text(STACK)
    (tmp_path / "prod.env").write_text(VARIABLES)
    (folder / "stack.yml").write_text(STACK)
    (tmp_path / "other.yml").write_text("version: '3.9'\nx-token: hunter2\n")
    (tmp_path / ".prod").mkdir()
    (tmp_path / ".prod/stack.yml").write_text(STACK)
    (folder / "linked").symlink_to("..")
    (folder / "link.yml").symlink_to("../prod.yml")
    return folder / "t.yaml"


def warned(scenario) -> list[str]:
    """Return the names of the files that `check` warns of."""
    return [one.message.split()[3] for one in check(scenario) if one.code == "W214"]


@pytest.mark.parametrize(
    ("use", "name"),
    [
        ("env_file: F", "../prod.env"),
        ("stack: F", "../.prod/stack.yml"),
        ("stack: [stack.yml, F]", "link.yml"),
        ("stack: [stack.yml, F]", "../other.yml"),
        ("stack: F", "linked/prod.yml"),
        ("events: [{at: 0s, deploy: {shop: F}}]", "link.yml"),
        ("events: [{at: 0s, docker: stack deploy -c F shop}]", "link.yml"),
        ("events: [{at: 0s, docker: stack config -c F}]", "link.yml"),
        ("events: [{at: 0s, docker: config create c F}]", "../prod.yml"),
        ("events: [{at: 0s, docker: secret create s F}]", "../prod.env"),
        ("stack: {services: {web: {image: 'a:1', env_file: F}}}", "../prod.env"),
        ("sweep: {grid: {stack: [stack.yml, F]}}", "link.yml"),
    ],
)
def test_every_way_to_name_a_file_warns(scenario, use, name):
    scenario.write_text(HEAD + use.replace("F", name))
    assert warned(scenario) == [name]


def test_outside_means_outside_the_directory_of_the_scenario_not_of_the_stack(scenario):
    stack = STACK + "configs: {c: {file: ../stack.yml}}\n"
    Path("stacks").mkdir()
    Path("stacks/web.yml").write_text(stack)
    scenario.write_text(HEAD + "stack: stacks/web.yml")
    assert warned(scenario) == []
    Path("../prod.yml").write_text(stack.replace("../stack.yml", "prod.env"))
    scenario.write_text(HEAD + "stack: ../prod.yml")
    assert warned(scenario) == ["prod.env"]


@pytest.mark.parametrize(("mode", "names"), [(0o644, []), (0o600, ["../prod.yml"])])
def test_a_stack_may_be_outside_unless_it_seems_private(scenario, mode, names):
    Path("../prod.yml").chmod(mode)
    scenario.write_text(HEAD + "stack: ../prod.yml")
    scenario.chmod(0o644)
    assert warned(scenario) == names


@pytest.mark.parametrize(
    ("name", "mode"), [(".git/config", 0o644), (".netrc", 0o600), (".npmrc", 0o644)]
)
def test_a_scenario_in_a_closed_home_directory_warns_of_its_neighbours(scenario, name, mode):
    scenario.parent.chmod(0o700)
    Path(".git").mkdir()
    Path(name).touch(mode)
    scenario.write_text(HEAD + f"events: [{{at: 0s, docker: config create c {name}}}]")
    scenario.chmod(0o644)
    assert warned(scenario) == [name]


@pytest.mark.parametrize(
    "words",
    [
        "run t.yaml --set stack=../.prod/stack.yml",
        "--quiet run t.yaml --env-file ../prod.env",
        "run t.yaml --fork-at 1s --with 'deploy: ../.prod/stack.yml'",
        "view t.yaml --set stack=../.prod/stack.yml --out page.html",
        pytest.param(
            "sweep t.yaml --set stack=../.prod/stack.yml --seeds 1..1", marks=pytest.mark.slow
        ),
        pytest.param(
            "hunt t.yaml --set stack=../.prod/stack.yml --seeds 1", marks=pytest.mark.slow
        ),
    ],
)
def test_commands_warn_once(scenario, capsys, words):
    scenario.write_text(HEAD.replace("until: 2s\n", ""))
    assert run(shlex.split(words)) == 0
    assert capsys.readouterr().err.count("of ../") == 1


def test_python_warns_when_a_bundle_or_page_is_made(scenario):
    scenario.write_text(HEAD + "stack: ../.prod/stack.yml")
    done, swarm = simswarm.run(scenario), Cluster(1, 0)
    swarm.docker("stack deploy -c ../.prod/stack.yml shop")
    for make in (done.save, done.view, swarm.view):
        with pytest.warns(PrivateFileWarning, match=r"\.prod/stack\.yml"):
            make()
    assert swarm.scenario().startswith("# warning: ")


@pytest.mark.parametrize(
    ("line", "options"), [("env_file: ../prod.env\n", []), ("", ["--env-file", "../prod.env"])]
)
@pytest.mark.parametrize("is_forked", [False, True])
@pytest.mark.slow
def test_only_variables_that_are_used_get_into_a_bundle(scenario, line, options, is_forked):
    event = "docker: service create --name a --env PASSED a:1"
    events = "" if is_forked else f"events: [{{at: 1s, {event}}}]\n"
    scenario.write_text(f"{HEAD}{line}{events}stack: stack.yml\n")
    fork = ["--fork-at", "1s", "--with", event] if is_forked else []
    assert run(["run", "t.yaml", *options, *fork]) == 0
    (path,) = Path(".simswarm/runs").iterdir()
    assert load_locked(Bundle(path).lock).variables == {"TAG": "2", "PASSED": "passed-on"}
    assert run(["replay", str(path), "--verify"]) == 0


def test_a_variable_that_only_the_grid_uses_is_kept(scenario):
    scenario.write_text(HEAD + "env_file: ../prod.env\nsweep: {grid: {stack: [stack.yml]}}")
    assert list(load_scenario(scenario).env) == ["TAG"]


def test_comments_in_the_variables_of_a_command_are_left_out(scenario):
    line = "service create --name a --env-file ../prod.env a:1"
    scenario.write_text(HEAD + f"events: [{{at: 0s, docker: {line}}}]")
    assert load_scenario(scenario).events[0].docker.payload.data == (
        VARIABLES.replace("# OLD=in-a-comment", "").encode()
    )


def test_a_missing_file_is_not_looked_for_in_the_current_directory(scenario, monkeypatch):
    scenario.write_text(HEAD + "events: [{at: 0s, docker: config create c prod.env}]")
    monkeypatch.chdir("..")
    fork = fork_scenario(load_scenario(scenario), 1, ["note: again"])
    assert fork.events[0].docker.payload is None


def test_paths_in_a_grid_are_relative_to_the_scenario(scenario, monkeypatch):
    scenario.write_text(HEAD + "sweep: {grid: {stack: [link.yml]}}")
    monkeypatch.chdir("..")
    (warning,) = plan(load_scenario(scenario)).file_warnings
    assert "link.yml" in warning


@pytest.mark.parametrize(
    ("axis", "codes"),
    [
        ("env.DB_PASSWORD: [hunter2, hunter3]", ["E172"]),
        ("env: [{TAG: 1}, {API_KEY: hunter2}]", ["E172"]),
        ("env.DB: ['postgres://me:hunter2@db']", ["E172"]),
        ("env.TAG: [1, 2]", []),
    ],
)
def test_a_grid_cannot_vary_a_secret(scenario, axis, codes):
    scenario.write_text(f"{HEAD}env: {{TAG: 1}}\nsweep: {{grid: {{{axis}}}}}")
    assert [one.code for one in check(scenario) if one.is_error] == codes


@pytest.mark.parametrize(
    ("text", "is_valid"),
    [
        ('A="x\nhunter2\n"\n', True),
        ("A='x\r\nhunter2==\r\nhunter2'\r\n", True),
        ("A=x\nhunter2/+\n", True),
        ('A="x\nhunter2 hunter2\n"\n', False),
    ],
)
def test_further_lines_of_a_value_are_not_readable(scenario, text, is_valid):
    Path("a.env").write_text(text + "PASSED\n")
    kept = StackFiles(Files(NamedFiles(Path())), LockedFiles()).read("env_file", "a.env")
    assert b"hunter2" not in kept
    assert kept.endswith(b"\nPASSED\n")
    scenario.write_text(HEAD + "stack: {services: {web: {image: 'a:1', env_file: a.env}}}")
    assert any(one.is_error for one in check(scenario)) != is_valid


@pytest.mark.parametrize("kinds", [("secret", "config"), ("config", "secret")])
def test_a_secret_that_is_also_a_config_gets_a_warning(scenario, kinds):
    Path("key").write_text("hunter2")
    first, second = (f"at: 0s, docker: {kind} create a" for kind in kinds)
    scenario.write_text(HEAD + f"events: [{{{first} key}}, {{{second} ./key}}]")
    assert [Path(name) for name in warned(scenario)] == [Path("key")]
