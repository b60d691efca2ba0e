"""Only `userfiles.py` writes files, and only `NamedFiles` reads those that a scenario names."""

from __future__ import annotations

import ast
import re

import pytest

from tests.meta.package import modules

Calls = list[tuple[str, ast.Call]]

WRITING_METHODS = {
    *("write_text", "write_bytes", "touch", "mkdir", "unlink", "rmdir", "rename", "chmod"),
    *("symlink_to", "hardlink_to", "extractall", "dump_stats"),
}
WRITING_FUNCTIONS = re.compile(
    r"os\.(open|remove|removedirs|replace|renames|link|symlink|makedirs|truncate|mkfifo|chown)"
    r"|shutil\.(?!which|get_terminal_size).*|tempfile\.mktemp|logging\..*FileHandler"
    r"|(numpy|np)\.save.*|(sqlite3|shelve|dbm)\..*"
)
TAKE_A_FILE = {"savefig": 0, "to_csv": 0, "ZipFile": 0}
"""Functions that must get an open file instead of a path, and the position of that argument."""
TAKE_A_MODE = ("open", "FileIO", "GzipFile")

OTHER_WRITERS = {
    "cli/__init__.py": ({"open"}, "os.devnull"),
    "cli/state.py": ({"os.open"}, "os.devnull"),
    "live/watchdog.py": ({"os.open"}, "os.devnull"),
    "parallel/executor.py": ({"unlink"}, "a block of shared memory"),
    "runner/results/bundle.py": ({"open"}, "a part of a zip file"),
    "lab/grading/sandbox.py": (
        {"mkdir", "chmod", "symlink_to", "shutil.copytree", "shutil.copyfile"},
        "fills a new temporary folder",
    ),
    "lab/grading/launcher.py": (
        {"open", "mkdir", "os.makedirs"},
        "builds the sandbox's root, and imports nothing of simswarm",
    ),
    "scenario/secret_key.py": (
        {"mkdir", "open", "os.link", "replace", "unlink"},
        "the user's key, which must be private and must never replace one that is in use",
    ),
    "sweeps/resuming.py": ({"replace"}, "renumbers the bundles in a sweep's own folder"),
    "worlds/live/tls.py": ({"unlink"}, "a file from mkstemp"),
    "worlds/live/disk.py": (
        {"unlink", "rename", "replace"},
        "entries of a folder from make_subfolder; none of these calls follows a link",
    ),
    "worlds/live/memoryfiles.py": (
        {"os.open", "open", "mkdir", "chmod", "unlink", "rmdir", "shutil.rmtree"},
        "a folder in /dev/shm whose owner it checks",
    ),
    "live/supervisor/local_node.py": (
        {"symlink_to", "shutil.rmtree"},
        "a short path to a socket, in a new folder; a node's disk in the swarm's folder",
    ),
    "worlds/live/guest/container.py": ({"rmdir"}, "control groups of the host in which it runs"),
    "worlds/live/guest/disk.py": (
        {"os.open", "shutil.disk_usage"},
        "the loop device of the host in which it runs",
    ),
    "worlds/live/guest/stub_image.py": ({"open"}, "a tar archive in memory"),
    "live/hosts/image.py": ({"open"}, "a tar archive in memory"),
    "live/supervisor/state.py": (
        {"mkdir", "rmdir", "shutil.rmtree"},
        "creates a swarm's folder, which must be new, and deletes it",
    ),
    "play/native_shell.py": ({"mkdir"}, "creates directories in an in-memory file system"),
}
"""Module → the calls that it may make, and the reason."""

READING = {"open", "read_text", "read_bytes", "open_file", "read_file", "read_text_file"}
OTHER_READERS = {
    "scenario/loading/load.py": {"read_text"},  # the scenario itself
    "scenario/secret_key.py": {"open", "read_bytes"},  # the user's key
    "runner/results/bundle.py": {"open_file", "open"},  # bundles
    "runner/results/journal.py": {"open_file", "read_file"},  # a journal's own files
    "live/hosts/host.py": {"open"},  # a channel, not a file
    "live/hosts/image.py": {"open", "read_bytes"},  # the build context
    "live/hosts/pip_certificates.py": {"read_bytes"},  # named by the user, not by a scenario
    "live/watchdog.py": {"open"},  # os.devnull
    "live/supervisor/local_node.py": {"read_text"},  # a node's log
    "live/supervisor/processes.py": {"read_bytes"},  # /proc
    "live/supervisor/state.py": {"open", "read_bytes"},  # the state of a live swarm
    "live/supervisor/takedown.py": {"read_bytes"},  # /proc
    "serve/server.py": {"read_bytes"},  # --tls-cert
}


def calls(source: str) -> Calls:
    """Return all calls, with the names that imports stand for: `rmtree` is `shutil.rmtree`."""
    found, imported = [], {}
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom | ast.Import):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            imported |= {name.asname or name.name: prefix + name.name for name in node.names}
        elif isinstance(node, ast.Call):
            found.append(node)
    return [(dotted(call.func, imported), call) for call in found]


def dotted(node: ast.expr, imported: dict[str, str]) -> str:
    if isinstance(node, ast.Attribute):
        return f"{dotted(node.value, imported)}.{node.attr}"
    return imported.get(node.id, node.id) if isinstance(node, ast.Name) else ""


def writers(module_calls: Calls) -> set[str]:
    """Return the names of the calls that write, create or delete files by their paths."""
    found = set()
    for name, call in module_calls:
        method = name.rpartition(".")[2]
        is_judged_by_arguments = method in (*TAKE_A_FILE, *TAKE_A_MODE, "replace")
        given = (*call.args, *call.keywords) if is_judged_by_arguments else ()
        arguments = [ast.unparse(one) for one in given]
        if name == "os.open" and "os.O_RDONLY" in arguments[1] and "CREAT" not in arguments[1]:
            continue
        if WRITING_FUNCTIONS.fullmatch(name):
            found.add(name)
        elif method in WRITING_METHODS or is_writing(name, method, arguments):
            found.add(method)
    return found


def is_writing(name: str, method: str, arguments: list[str]) -> bool:
    if method in TAKE_A_FILE:
        return arguments[TAKE_A_FILE[method]] not in ("file", "stream", "image")
    if method == "replace":  # that of paths has one argument, that of texts has two
        return len(arguments) == 1 and "=" not in arguments[0] and not name.endswith("s.replace")
    modes = (
        re.fullmatch(r"(mode=)?'[rbt]*[wax+][bt+]*'|mode(=\w+)?", argument)
        for argument in arguments
    )
    return method in TAKE_A_MODE and any(modes)


@pytest.mark.parametrize(
    "line",
    [
        "path.write_text('x')",
        "open(path, 'w')",
        "path.open(mode='ab')",
        "gzip.open(path, 'wb')",
        "os.open(path, os.O_WRONLY)",
        "temporary.replace(path)",
        "from shutil import rmtree as wipe; wipe(path)",
        "figure.savefig(path)",
    ],
)
def test_the_search_finds_a_writer(line):
    assert writers(calls(line))


@pytest.fixture(scope="module")
def calls_by_module() -> dict[str, Calls]:
    return {module: calls(source) for module, source in modules().items()}


@pytest.mark.slow
def test_files_are_written_by_userfiles_alone(calls_by_module):
    found = {
        module: unknown
        for module, module_calls in calls_by_module.items()
        if module != "files/userfiles.py"
        if (unknown := writers(module_calls) - OTHER_WRITERS.get(module, (set(), ""))[0])
    }
    assert found == {}, "use write_file, replacing, appending, remove_file or make_folder"


@pytest.mark.slow
def test_the_files_of_a_scenario_are_read_by_named_files_alone(calls_by_module):
    found = {}
    for module, module_calls in calls_by_module.items():
        is_watched = module.startswith(
            ("scenario/", "docker/client/", "runner/", "serve/", "live/")
        )
        if is_watched and module != "scenario/text/files.py":
            used = {name.rpartition(".")[2] for name, _ in module_calls} & READING
            if unknown := used - OTHER_READERS.get(module, set()):
                found[module] = unknown
    assert found == {}, "use NamedFiles.read, which warns of private files"
