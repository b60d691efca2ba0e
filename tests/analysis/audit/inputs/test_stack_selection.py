"""Tests the selection and naming of the stacks in the arguments of an audit."""

from pathlib import Path

import pytest

from simswarm.analysis.audit.inputs.options import InputOptions
from simswarm.analysis.audit.inputs.reading import read_audit_input
from simswarm.analysis.audit.inputs.stack_names import StackArgument, choose_stack_names
from simswarm.analysis.audit.inputs.stack_selection import (
    list_stack_arguments,
    select_old_stacks,
    select_stacks,
)
from simswarm.swarm.base.errors import ScenarioError

STACK = "services:\n  web: {image: 'web:1'}\n"


@pytest.fixture(autouse=True)
def _project(tmp_path, monkeypatch):
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")


def write(path, text=STACK, encoding="utf-8"):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text, encoding)


def arguments(*paths):
    return [StackArgument((Path(path),)) for path in paths]


def select(*paths, warn=pytest.fail, **options):
    return select_stacks(arguments(*paths), InputOptions(**options), warn)


def match(current, *old):
    """Return the old file of each current stack, and the warnings."""
    warnings = []
    stacks = select_old_stacks(arguments(*old), current, InputOptions(), warnings.append).matched
    return {name: str(files.paths[0]) for name, files in stacks.items()}, warnings


@pytest.mark.parametrize(
    ("paths", "names"),
    [
        (["wiki.yml", "x/forum.yaml"], ["wiki", "forum"]),
        (["wiki/stack.yml", "forum/docker-compose.yml"], ["wiki", "forum"]),
        (["docker-compose.wiki.yml", "forum-stack.yml"], ["wiki", "forum"]),
        (["wiki/deploy/stack.yml", "forum/deploy/stack.yml"], ["wiki", "forum"]),
        (["wiki/prod.yml", "forum/prod.yml", "proxy.yml"], ["wiki", "forum", "proxy"]),
        (["a/x.yml", "a/y.yml", "b/x.yml", "b/y.yml"], ["a-x", "a-y", "b-x", "b-y"]),
        (["eu/wiki/stack.yml", "us/wiki/stack.yml"], ["eu-wiki", "us-wiki"]),
        (["/a/stack.yml", "/a/compose.yml"], ["a", "a-2"]),
        (["my wiki.v2.yml", "a/services.yml"], ["my-wiki-v2", "a"]),
    ],
)
def test_a_stack_is_named_after_its_file_or_directory(paths, names):
    assert choose_stack_names(arguments(*paths)) == names


def test_a_given_name_prevails_and_must_be_valid_and_unique():
    named = StackArgument((Path("a.yml"),), "wiki")
    assert choose_stack_names([*arguments("/x/wiki.yml"), named]) == ["x", "wiki"]
    with pytest.raises(ScenarioError, match="two stacks are named 'wiki'"):
        choose_stack_names([named, named])
    with pytest.raises(ScenarioError, match="not a stack name"):
        choose_stack_names([named._replace(name="a b")])


@pytest.mark.parametrize(
    ("external", "names"),
    [
        ("traefik_public", ["traefik", "app"]),
        ("edge_public", ["edge", "app"]),
        ("public", ["edge", "app"]),
        ("other_default", ["edge", "app"]),
        ("web_default", ["web", "app"]),
    ],
)
def test_an_external_network_reveals_the_name_of_the_stack_that_creates_it(external, names):
    write("edge.yml", STACK + "networks: {public: {}}")
    write("app.yml", STACK + f"networks: {{{external}: {{external: true}}}}")
    assert list(select("edge.yml", "app.yml")) == names


def test_a_directory_means_its_stack_files():
    write("all/wiki.yml")
    write("all/forum.yaml", encoding="utf-16")
    write("all/flow.yml", '{"services": {"web": {"image": "web:1"}}}')
    write("all/fixes.yml", "# Written by simswarm audit: the fixes for wiki.\n" + STACK)
    write("all/swarm.yaml", "simswarm: 1\n")
    write("all/routes.yml", "http:\n  services:\n    {{ range }}: [\n")
    write("all/ci.yml", "services: [docker]\n")
    write("all/notes.txt")
    write("all/below/blog.yml")
    Path("all/alias.yml").symlink_to("wiki.yml")
    warnings = []
    assert list(select("all", "all/wiki.yml", warn=warnings.append)) == ["flow", "forum", "wiki"]
    assert ["ci.yml" in warning for warning in warnings] == [True]


def test_a_directory_with_one_stack_is_that_stack():
    write("wiki/stack.yml")
    assert select("wiki") == (Path("wiki/stack.yml"),)


def test_a_directory_without_a_stack_is_an_error():
    write("all/wiki/stack.yml")
    with pytest.raises(ScenarioError, match=r"all contains no stack file.*all/\*/"):
        select("all")


@pytest.mark.parametrize("text", ["services:\n  web: {image: [\n", '{"services": {"web": '])
def test_a_broken_stack_file_in_a_directory_is_an_error(text):
    write("all/wiki.yml")
    write("all/broken.yml", text)
    with pytest.raises(ScenarioError, match=r"broken\.yml"):
        read_audit_input(select("all"), InputOptions())


def test_a_link_out_of_the_project_needs_permission():
    write("all/wiki.yml")
    write("../outside.yml")
    Path("all/link.yml").symlink_to("../../outside.yml")
    with pytest.raises(ScenarioError, match="--allow-outside-files"):
        select("all")
    assert list(select("all", allow_outside_files=True)) == ["link", "wiki"]


def test_old_stacks_are_matched_by_name_before_position():
    for path in ("a.yml", "b.yml", "old/a.yml", "old/b.yml", "x.yml", "y.yml"):
        write(path)
    current = select("a.yml", "b.yml")
    assert match(current, "old/b.yml", "old/a.yml") == ({"a": "old/a.yml", "b": "old/b.yml"}, [])
    assert match(current, "old") == ({"a": "old/a.yml", "b": "old/b.yml"}, [])
    assert match(current, "y.yml", "x.yml")[0] == {"a": "y.yml", "b": "x.yml"}
    assert match(current, "old/b.yml") == ({"b": "old/b.yml"}, [])
    with pytest.raises(ScenarioError, match="--against a=FILE"):
        match(current, "x.yml")


def test_an_old_stack_has_the_directory_of_the_current_one():
    for path in ("a/stack.yml", "b/stack.yml", "old/a.yml", "old/b.yml"):
        write(path)
    current = select("a", "b")
    old = select_old_stacks(arguments("old"), current, InputOptions(), pytest.fail).matched
    assert old["a"].namespace == current["a"].namespace != current["b"].namespace


def test_in_python_a_list_is_merged_and_a_mapping_names_several_stacks():
    assert list_stack_arguments(["a.yml", "b.yml"]) == [((Path("a.yml"), Path("b.yml")), "")]
    assert list_stack_arguments({"x": "a.yml", "y": ["b.yml"]}) == [
        ((Path("a.yml"),), "x"),
        ((Path("b.yml"),), "y"),
    ]


def test_in_python_commas_merge_files_unless_they_belong_to_a_name():
    write("x,y.yml")
    assert list_stack_arguments("a.yml,b.yml") == list_stack_arguments(["a.yml", "b.yml"])
    assert list_stack_arguments("x,y.yml") == arguments("x,y.yml")
    with pytest.raises(ScenarioError, match="empty file name"):
        list_stack_arguments("a.yml,")


@pytest.mark.parametrize(
    "text",
    [
        "version: '3'\nservice: {db: {deploy: {}}}\nvolumes: {}\n",
        "\nServices: {db: {image: 'db:1'}}\n",
    ],
)
def test_a_misspelled_services_key_in_a_directory_is_an_error(text):
    write("all/wiki.yml")
    write("all/forum.yml", text)
    with pytest.raises(ScenarioError, match=r"(?s)forum\.yml:2:1.*did you mean 'services'"):
        select("all")


@pytest.mark.parametrize(
    ("first_line", "error"),
    [("version: '3'", "3:5: .* expected ':'"), ("# forum", "2:1: .* begin with 'services:'")],
)
def test_a_missing_colon_after_services_is_reported_with_its_location(first_line, error):
    write("all/wiki.yml")
    write("all/forum.yml", f"{first_line}\nservices\n  db:\n    image: db\n")
    with pytest.raises(ScenarioError, match=f"(?s)forum.yml:{error}"):
        read_audit_input(select("all"), InputOptions())


@pytest.mark.parametrize(
    "text",
    [
        "receivers: {}\nservice: {pipelines: {traces: {}}}\n",
        "version: 1\nserver: {port: 80}\n",
        "service: shop\n",
    ],
)
def test_a_configuration_file_with_a_similar_key_is_no_error(text):
    write("all/wiki.yml")
    write("all/config.yml", text)
    assert select("all") == (Path("all/wiki.yml"),)


@pytest.mark.parametrize(
    "text",
    [
        "# Written by simswarm audit: the fixes for wiki.\nservices: {}\n",
        "services: {web: {deploy: {replicas: 2}}}\n",
        "services: {web: {deploy: {replicas: 2}}, cache: {image: redis}}\n",
    ],
)
def test_an_override_as_a_stack_of_its_own_gets_the_merged_argument(text):
    write("wiki.yml")
    write("forum.yml")
    write("fixes.wiki.yml", text)
    with pytest.raises(ScenarioError, match=r"comma: wiki\.yml,fixes\.wiki\.yml$"):
        select("wiki.yml", "forum.yml", "fixes.wiki.yml")
    merged = list_stack_arguments({"a": "wiki.yml,fixes.wiki.yml", "b": "forum.yml"})
    assert list(select_stacks(merged, InputOptions(), pytest.fail)) == ["a", "b"]
