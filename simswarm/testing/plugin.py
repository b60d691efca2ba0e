"""The pytest plugin: fixtures for swarms, `*.swarm.yaml` files as tests, and reports of failures.

    fixture `swarm`            a swarm for this test, configured by the marker
    fixture `new_swarm`        creates swarms: for tests that need several, and for `@given`
    fixture `docker_swarm`     a swarm behind the Docker Engine API, for tests of a tool
    fixture `simswarm_seed`    the seed of this test
    marker `simswarm`          managers=5, workers=2, …; seed=7 or seeds=range(20)
    --simswarm-seed N          this seed for every swarm
    --simswarm-runs DIR        the folder for failed runs
    --simswarm-save            failed, all or none
    --simswarm-example TEXT    only this example of one hypothesis test

Invariants:
    I1. Only pytest is imported until a test needs a swarm or a scenario file is found.
    I2. A test fails if its swarm violates an invariant, whatever the test asserts.

Not here: what is saved of a failed test (`failures.py`), scenario files (`items.py`).
"""

from __future__ import annotations

import shlex
import sys
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from simswarm.testing.docker_swarm import DockerSwarm
    from simswarm.testing.items import ScenarioFile
    from simswarm.testing.recorded import RecordedCluster

SUFFIX = ".swarm.yaml"
SECTION = "simswarm"
FAILURES = "simswarm.testing.failures"
MARKER = (
    "simswarm(managers=3, workers=3, seed=1, seeds=None, **cluster): the fixtures `swarm`, "
    "`new_swarm` and `docker_swarm`: whatever simswarm.Cluster takes; seeds: one test for each; "
    "scenario and speed: only for `docker_swarm`"
)
_POSITIONAL = ("managers", "workers", "seed")
"""The arguments of `new_swarm` that need no name."""
_OTHER_DAEMONS = ("DOCKER_CONTEXT", "DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH")
"""Variables that would lead a client elsewhere than `DOCKER_HOST`, or make it use TLS."""
_UNREPORTED = pytest.StashKey[Callable[[], str]]()
"""Returns the problems of a test's `docker_swarm` that no report has yet."""
_TEST = pytest.StashKey[pytest.Item]()
"""The present test. `new_swarm` can't ask for it: Hypothesis needs it to last for the session."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the command line options."""
    group = parser.getgroup("simswarm")
    group.addoption("--simswarm-seed", type=int, default=None, help="seed of every swarm")
    group.addoption(
        "--simswarm-runs",
        metavar="DIR",
        default=".simswarm/failures",
        help="where runs are kept (default: %(default)s)",
    )
    group.addoption(
        "--simswarm-save",
        choices=("failed", "all", "none"),
        default="failed",
        help="which runs of tests are kept",
    )
    group.addoption(
        "--simswarm-example",
        metavar="TEXT",
        help="run only this example of one hypothesis test, as the report of its failure says",
    )


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Register the marker, and the profile before hypothesis's plugin loads it."""
    config.addinivalue_line("markers", MARKER)
    if config.getoption("hypothesis_profile", None) == "simswarm":
        import_module("simswarm.testing.profile")


def pytest_collection_finish(session: pytest.Session) -> None:
    """Restrict the test to the example of `--simswarm-example`."""
    example = session.config.getoption("simswarm_example")
    if example is None or session.testsfailed:
        return
    match session.items:
        case [pytest.Function() as test]:
            from simswarm.testing.examples import run_only

            run_only(example, test.function)
        case _:
            raise pytest.UsageError("--simswarm-example belongs to one test: name it as FILE::TEST")


# ── scenario files ───────────────────────────────────────────────────────────────────────────


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> ScenarioFile | None:
    """Collect scenario files as tests."""
    if not file_path.name.endswith(SUFFIX):
        return None
    from simswarm.testing.items import ScenarioFile

    return ScenarioFile.from_parent(parent, path=file_path)


# ── fixtures ─────────────────────────────────────────────────────────────────────────────────


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Generate one test for each of the marker's seeds."""
    if not {"simswarm_seed", "new_swarm"} & set(metafunc.fixturenames):
        return
    seeds = _marked(metafunc.definition).get("seeds")
    if seeds is None:
        return
    chosen = range(seeds) if isinstance(seeds, int) else list(seeds)
    if not chosen:
        message = f"seeds={seeds!r} would run no test; seeds=20 runs 20, seed=0 runs one"
        pytest.fail(f"{_place(metafunc.definition)}: {message}", pytrace=False)
    if metafunc.config.getoption("simswarm_seed") is None:
        if "simswarm_seed" not in metafunc.fixturenames:
            metafunc.fixturenames.append("simswarm_seed")
        metafunc.parametrize("simswarm_seed", chosen, ids=[f"seed{seed}" for seed in chosen])


def _marked(node: pytest.Item) -> dict[str, Any]:
    """Return the arguments of a test's markers; the nearest marker wins."""
    arguments: dict[str, Any] = {}
    for marker in reversed(list(node.iter_markers("simswarm"))):
        if marker.args:
            raise pytest.UsageError(f"{node.nodeid}: the marker simswarm takes names: managers=5")
        arguments.update(marker.kwargs)
    return arguments


def _place(test: pytest.Item) -> str:
    file, line, _ = test.location
    return f"{file}:{(line or 0) + 1}: marker simswarm"


def _seed(test: pytest.Item) -> int:
    """Return the seed of a test: from the option, else from the marker, else 1."""
    forced_seed: int | None = test.config.getoption("simswarm_seed")
    parameters = getattr(getattr(test, "callspec", None), "params", {})
    marked = parameters.get("simswarm_seed", _marked(test).get("seed", 1))
    return int(marked) if forced_seed is None else forced_seed


@pytest.fixture
def simswarm_seed(request: pytest.FixtureRequest) -> int:
    """The seed of this test: from the option, else from the marker, else 1."""
    return _seed(request.node)


@pytest.fixture(scope="session")
def new_swarm(pytestconfig: pytest.Config) -> Callable[..., RecordedCluster]:
    """Creates swarms: `new_swarm(managers=5, workers=0, seed=3)`, like `simswarm.Cluster`.

    Arguments that are left out come from the test's marker `simswarm`.
    """
    forced_seed: int | None = pytestconfig.getoption("simswarm_seed")

    def make(*args: Any, **given: Any) -> RecordedCluster:
        from simswarm.testing.failures import save_if_test_fails
        from simswarm.testing.recorded import RecordedCluster

        test = pytestconfig.stash[_TEST]
        settings = {name: value for name, value in _marked(test).items() if name != "seeds"}
        settings |= {
            "seed": _seed(test),
            **dict(zip(_POSITIONAL[: len(args)], args, strict=True)),
            **given,
        }
        if forced_seed is not None:
            settings["seed"] = forced_seed
        made = RecordedCluster(**settings)
        save_if_test_fails(made)
        return made

    return make


@pytest.fixture
def swarm(
    request: pytest.FixtureRequest,
    simswarm_seed: int,
    new_swarm: Callable[..., RecordedCluster],
) -> RecordedCluster:
    """A running swarm that the test controls, configured by the marker `simswarm`."""
    from simswarm.files.problems import errors_at
    from simswarm.swarm.base.errors import ScenarioError

    try:
        with errors_at(_place(request.node)):
            return new_swarm(seed=simswarm_seed)
    except ScenarioError as error:
        raise pytest.fail.Exception(error.message, pytrace=False) from None


@pytest.fixture
def docker_swarm(
    request: pytest.FixtureRequest, simswarm_seed: int, monkeypatch: pytest.MonkeyPatch
) -> Iterator[DockerSwarm]:
    """A fresh swarm behind the Docker Engine API, with a manual clock. `DOCKER_HOST` names it.

    The marker `simswarm` configures it.
    """
    reported: list[str] = []

    def unreported() -> str:
        new = [problem for problem in served.problems() if problem not in reported]
        reported.extend(new)
        return "\n".join(new)

    with closing(_new_docker_swarm(request.node, simswarm_seed)) as served:
        monkeypatch.setenv("DOCKER_HOST", served.docker_host)
        for name in _OTHER_DAEMONS:
            monkeypatch.delenv(name, raising=False)
        request.node.stash[_UNREPORTED] = unreported
        yield served
    del request.node.stash[_UNREPORTED]
    if problems := unreported():
        pytest.fail(problems, pytrace=False)


def _new_docker_swarm(test: pytest.Item, seed: int) -> DockerSwarm:
    from simswarm.extras import needed_by
    from simswarm.files.problems import errors_at
    from simswarm.swarm.base.errors import SimswarmError

    if sys.platform == "win32":
        pytest.fail("the fixture docker_swarm needs Unix sockets: use WSL", pytrace=False)
    settings = _marked(test)
    if settings.pop("seeds", None) or test.config.getoption("simswarm_seed") is not None:
        settings["seed"] = seed  # otherwise a scenario keeps its own
    try:
        with needed_by("the fixture docker_swarm"):
            from simswarm.testing.docker_swarm import DockerSwarm
        with errors_at(_place(test)):
            return DockerSwarm(**settings)
    except SimswarmError as error:
        raise pytest.fail.Exception(error.message, pytrace=False) from None


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Refuse a marker with an unknown argument, whichever fixtures the test uses."""
    if not (marked := _marked(item)):
        return
    from simswarm.swarm.base.errors import ScenarioError
    from simswarm.testing.arguments import check_marker_keys

    try:
        check_marker_keys(marked, _place(item))
    except ScenarioError as error:
        raise pytest.fail.Exception(error.message, pytrace=False) from None


# ── failures ─────────────────────────────────────────────────────────────────────────────────


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(
    item: pytest.Item, nextitem: pytest.Item | None
) -> Generator[None, object, object]:
    """Forget the runs of the previous test."""
    item.config.stash[_TEST] = item
    if FAILURES in sys.modules:
        sys.modules[FAILURES].forget()
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Fail the test if its swarm has violated an invariant, or its `docker_swarm` has a problem."""
    unreported = item.stash.get(_UNREPORTED, str)
    try:
        yield
    except BaseException:
        item.add_report_section("call", "docker_swarm", unreported())
        raise
    if problems := unreported():
        pytest.fail(problems, pytrace=False)
    source = _remembered()
    broken = getattr(source, "violations", ())
    if broken:
        text = "\n".join(f"{name}: {violation}" for name, violation in broken)
        pytest.fail(f"the swarm violated an invariant\n{text}", pytrace=False)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Save the run of a failed test and add the commands to its report."""
    report = yield
    if call.when != "call" or item.config.getoption("simswarm_save") == "none":
        return report
    failed = call.excinfo is not None and not report.skipped
    if not failed and item.config.getoption("simswarm_save") != "all":
        return report
    error = None if call.excinfo is None else call.excinfo.value
    lines = item.report_lines() if hasattr(item, "report_lines") else _report_lines(item, error)
    if lines and failed:
        report.sections.append((SECTION, "\n".join(lines)))
    return report


def _remembered() -> Any:
    return sys.modules[FAILURES].remembered() if FAILURES in sys.modules else None


def _report_lines(item: pytest.Item, error: BaseException | None) -> list[str]:
    source = _remembered()
    if source is None:
        return []
    from simswarm.testing import failures

    _, _, test = item.nodeid.partition("::")
    words = ["pytest", f"{failures.relative_path(item.path)}::{test}"]
    seed = item.config.getoption("simswarm_seed")
    if seed is not None:
        words.append(f"--simswarm-seed={seed}")
    if example := failures.remembered_example():
        words.append(f"--simswarm-example={example}")
    by_check = isinstance(error, failures.CheckFailed) or bool(getattr(source, "violations", ()))
    folder, command = failures.runs_folder(item.config), shlex.join(words)
    try:
        return failures.save_run(source, folder, item.name, command, by_check=by_check).lines()
    except OSError as error:
        return [f"the run can't be saved: {error}"]


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    """Print how many failed runs were saved, and where."""
    failed = terminalreporter.stats.get("failed", ())
    texts = [text for report in failed for name, text in report.sections if name == SECTION]
    kept = sum("simswarm replay" in text for text in texts)
    if kept:
        from simswarm.testing.failures import runs_folder

        runs = f"{kept} failed run{'' if kept == 1 else 's'}"
        terminalreporter.write_line(f"simswarm: {runs} saved in {runs_folder(config)}")
