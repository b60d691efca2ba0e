"""The pytest plugin: fixtures for swarms, `*.swarm.yaml` files as tests, and reports of failures.

    fixture `swarm`            a swarm for this test, configured by the marker
    fixture `new_swarm`        creates swarms: for tests that need several, and for `@given`
    fixture `docker_swarm`     a swarm behind the Docker Engine API, for tests of a tool
    fixture `simswarm_seed`    the seed of this test
    marker `simswarm`          managers=5, workers=2, …; seed=7 or seeds=range(20)
    --simswarm-seed N          this seed for every swarm
    --simswarm-runs DIR        the directory for failed runs
    --simswarm-save            failed, all or none
    --simswarm-example TEXT    only this example of one hypothesis test

Invariants:
    I1. Only pytest is imported until a test needs a swarm or a scenario file is found.
    I2. A test fails if one of its swarms violates an invariant, whatever the test asserts.

Failed runs are saved by `failures.py`, and scenario files are run by `items.py`.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from simswarm.runner.cluster import Cluster
    from simswarm.testing.docker_swarm import DockerSwarm
    from simswarm.testing.items import ScenarioFile

SUFFIX = ".swarm.yaml"
SECTION = "simswarm"
FAILURES = "simswarm.testing.failures"
MAX_SAVED_RUNS = 10
"""The number of a test's newest runs that are saved, since saving a run repeats it."""
MARKER = (
    "simswarm(managers=3, workers=3, seed=1, seeds=None, **cluster): configure the fixtures "
    "`swarm`, `new_swarm` and `docker_swarm` with the arguments of simswarm.Cluster. `seeds` runs "
    "the test once per seed. `scenario` and `speed` apply only to `docker_swarm`."
)
_POSITIONAL = ("managers", "workers", "seed")
"""The arguments of `new_swarm` that may be passed positionally."""
_CONFLICTING_VARIABLES = ("DOCKER_CONTEXT", "DOCKER_TLS", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH")
"""The environment variables that would make a client ignore `DOCKER_HOST` or use TLS."""
_UNREPORTED = pytest.StashKey[Callable[[], str]]()
"""The stash key for a callback that returns the unreported problems of a test's `docker_swarm`."""
_TEST = pytest.StashKey[pytest.Item]()
"""The stash key for the current test. `new_swarm` cannot request the test, because Hypothesis
requires that fixture to be session-scoped.
"""


class _PackageFinder:
    """Finds simswarm's modules before pytest's import hook does, so that their bytecode is used.

    pytest rewrites the assertions in every module of a package that has a plugin, which would
    delay the first test by seconds. The invariants don't need that: they build their own messages.
    """

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Find a module of simswarm as Python does, and leave all others to the next finder."""
        return PathFinder.find_spec(name, path, target) if name.startswith("simswarm.") else None


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Exempt simswarm from assertion rewriting, before a `conftest.py` can import it."""
    finder = _PackageFinder()
    sys.meta_path.insert(0, finder)
    early_config.add_cleanup(lambda: sys.meta_path.remove(finder))


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the command line options."""
    group = parser.getgroup("simswarm")
    group.addoption(
        "--simswarm-seed",
        type=int,
        default=None,
        help="override the random seed of every simulated swarm",
    )
    group.addoption(
        "--simswarm-runs",
        metavar="DIR",
        default=".simswarm/failures",
        help="directory for saved runs (default: %(default)s)",
    )
    group.addoption(
        "--simswarm-save",
        choices=("failed", "all", "none"),
        default="failed",
        help="save the runs of failed tests, all tests or none (default: %(default)s)",
    )
    group.addoption(
        "--simswarm-example",
        metavar="TEXT",
        help="replay one example of a Hypothesis test; copy TEXT from the failure report",
    )


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Register the `simswarm` marker and the Hypothesis settings profile."""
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
            from simswarm.testing.examples import restrict_to_example

            restrict_to_example(example, test.function)
        case _:
            raise pytest.UsageError(
                "--simswarm-example requires exactly one test: select it as FILE::TEST"
            )


# ── scenario files ───────────────────────────────────────────────────────────────────────────


def pytest_collect_file(file_path: Path, parent: pytest.Collector) -> ScenarioFile | None:
    """Collect scenario files as tests."""
    if not file_path.name.endswith(SUFFIX):
        return None
    from simswarm.testing.items import ScenarioFile, is_meant_as_scenario

    if not (parent.session.isinitpath(file_path) or is_meant_as_scenario(file_path)):
        return None
    return ScenarioFile.from_parent(parent, path=file_path)


# ── fixtures ─────────────────────────────────────────────────────────────────────────────────


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Generate one test for each of the marker's seeds."""
    if not {"simswarm_seed", "new_swarm"} & set(metafunc.fixturenames):
        return
    seeds = _get_marker_arguments(metafunc.definition).get("seeds")
    if seeds is None:
        return
    if isinstance(seeds, str):
        from simswarm.scenario.grammar.quantities import parse_seed_range

        try:
            seeds = parse_seed_range(seeds, start=0)
        except ValueError as error:
            location = _format_marker_location(metafunc.definition)
            pytest.fail(f"{location}: seeds={seeds!r}: {error}", pytrace=False)
    chosen = range(seeds) if isinstance(seeds, int) else list(seeds)
    if not chosen:
        message = f"seeds={seeds!r} would run no test; use seeds=20 for 20 seeds, or seed=0 for one"
        pytest.fail(f"{_format_marker_location(metafunc.definition)}: {message}", pytrace=False)
    if metafunc.config.getoption("simswarm_seed") is None:
        if "simswarm_seed" not in metafunc.fixturenames:
            metafunc.fixturenames.append("simswarm_seed")
        metafunc.parametrize("simswarm_seed", chosen, ids=[f"seed{seed}" for seed in chosen])


def _get_marker_arguments(node: pytest.Item) -> dict[str, Any]:
    """Merge the arguments of a test's `simswarm` markers; the closest marker takes precedence."""
    arguments: dict[str, Any] = {}
    for marker in reversed(list(node.iter_markers("simswarm"))):
        if marker.args:
            raise pytest.UsageError(
                f"{node.nodeid}: the simswarm marker takes only keyword arguments, "
                "such as managers=5"
            )
        arguments.update(marker.kwargs)
    return arguments


def _format_marker_location(test: pytest.Item) -> str:
    file, line, _ = test.location
    return f"{file}:{(line or 0) + 1}: marker simswarm"


def _get_test_seed(test: pytest.Item) -> int:
    """Return a test's seed: `--simswarm-seed` if given, else the marker's seed, else 1."""
    from simswarm.swarm.base.entropy import parse_seed

    forced_seed: int | None = test.config.getoption("simswarm_seed")
    parameters = getattr(getattr(test, "callspec", None), "params", {})
    marked = parameters.get("simswarm_seed", _get_marker_arguments(test).get("seed", 1))
    return parse_seed(marked if forced_seed is None else forced_seed)


@pytest.fixture
def simswarm_seed(request: pytest.FixtureRequest) -> int:
    """The seed of this test: `--simswarm-seed` if given, else the marker's seed, else 1."""
    return _get_test_seed(request.node)


@pytest.fixture(scope="session")
def new_swarm(pytestconfig: pytest.Config) -> Callable[..., Cluster]:
    """A factory for swarms, called like `simswarm.Cluster`: `new_swarm(managers=5, seed=3)`.

    Omitted arguments are taken from the test's `simswarm` marker.
    """
    forced_seed: int | None = pytestconfig.getoption("simswarm_seed")

    def make(*args: Any, **overrides: Any) -> Cluster:
        from simswarm.testing.arguments import reject_mutant_argument
        from simswarm.testing.cluster import ClusterUnderTest
        from simswarm.testing.failures import save_if_test_fails

        reject_mutant_argument(overrides, "new_swarm()")
        test = pytestconfig.stash[_TEST]
        settings = {
            name: value for name, value in _get_marker_arguments(test).items() if name != "seeds"
        }
        settings |= {
            "seed": _get_test_seed(test),
            **dict(zip(_POSITIONAL[: len(args)], args, strict=True)),
            **overrides,
        }
        if forced_seed is not None:
            settings["seed"] = forced_seed
        cluster = ClusterUnderTest(**settings)
        save_if_test_fails(cluster)
        return cluster

    return make


@pytest.fixture
def swarm(
    request: pytest.FixtureRequest,
    simswarm_seed: int,
    new_swarm: Callable[..., Cluster],
) -> Cluster:
    """A running swarm that the test controls, configured by the marker `simswarm`."""
    from simswarm.files.problems import attribute_errors_to_call
    from simswarm.swarm.base.errors import ScenarioError

    try:
        with attribute_errors_to_call(_format_marker_location(request.node)):
            return new_swarm(seed=simswarm_seed)
    except ScenarioError as error:
        raise pytest.fail.Exception(error.message, pytrace=False) from None


@pytest.fixture
def docker_swarm(
    request: pytest.FixtureRequest, simswarm_seed: int, monkeypatch: pytest.MonkeyPatch
) -> Iterator[DockerSwarm]:
    """A fresh swarm behind the Docker Engine API, with a manual clock. Sets `DOCKER_HOST`.

    The marker `simswarm` configures it.
    """
    reported: list[str] = []

    def unreported() -> str:
        new = [problem for problem in served.problems() if problem not in reported]
        reported.extend(new)
        return "\n".join(new)

    with closing(_create_docker_swarm(request.node, simswarm_seed)) as served:
        monkeypatch.setenv("DOCKER_HOST", served.docker_host)
        for name in _CONFLICTING_VARIABLES:
            monkeypatch.delenv(name, raising=False)
        request.node.stash[_UNREPORTED] = unreported
        yield served
    del request.node.stash[_UNREPORTED]
    if problems := unreported():
        pytest.fail(problems, pytrace=False)


def _create_docker_swarm(test: pytest.Item, seed: int) -> DockerSwarm:
    from simswarm.extras import needed_by
    from simswarm.files.problems import attribute_errors_to_call
    from simswarm.swarm.base.errors import SimswarmError

    if sys.platform == "win32":
        pytest.fail(
            "the docker_swarm fixture requires Unix sockets; on Windows, use WSL", pytrace=False
        )
    settings = _get_marker_arguments(test)
    if settings.pop("seeds", None) or test.config.getoption("simswarm_seed") is not None:
        settings["seed"] = seed  # otherwise a scenario keeps its own
    try:
        with needed_by("the fixture docker_swarm"):
            from simswarm.testing.docker_swarm import DockerSwarm
        with attribute_errors_to_call(_format_marker_location(test)):
            return DockerSwarm(**settings)
    except SimswarmError as error:
        raise pytest.fail.Exception(error.message, pytrace=False) from None


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Refuse a marker with an unknown argument, whichever fixtures the test uses."""
    if not (marked := _get_marker_arguments(item)):
        return
    from simswarm.swarm.base.errors import ScenarioError
    from simswarm.testing.arguments import check_marker_keys

    try:
        check_marker_keys(marked, _format_marker_location(item))
    except ScenarioError as error:
        raise pytest.fail.Exception(error.message, pytrace=False) from None


# ── failures ─────────────────────────────────────────────────────────────────────────────────


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(
    item: pytest.Item, nextitem: pytest.Item | None
) -> Generator[None, object, object]:
    """Record the current test, and clear the runs registered by the previous test."""
    item.config.stash[_TEST] = item
    if FAILURES in sys.modules:
        sys.modules[FAILURES].clear_registered_runs()
    return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Fail the test for a violated invariant, an ineffective action or a `docker_swarm` problem."""
    unreported = item.stash.get(_UNREPORTED, str)
    try:
        yield
    except BaseException:
        item.add_report_section("call", "docker_swarm", unreported())
        raise
    if problems := unreported():
        pytest.fail(problems, pytrace=False)
    if (failures := sys.modules.get(FAILURES)) is None:  # The test has registered no run.
        return
    failures.restore_violating_run()
    violations = [found for source in failures.get_runs() for found in _get_violations(source)]
    if violations:
        text = "\n".join(f"{name}: {violation}" for name, violation in violations)
        pytest.fail(f"the swarm violated an invariant\n{text}", pytrace=False)
    if ineffective := failures.describe_ineffective_actions():
        hint = "if that is intended, use act(…, may_fail=True)"
        text = "\n".join(ineffective)
        pytest.fail(f"an action failed or had no effect ({hint})\n{text}", pytrace=False)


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
    lines, report.simswarm_bundles = (  # type: ignore[attr-defined]  # xdist passes attributes on
        item.build_report_lines()
        if hasattr(item, "build_report_lines")
        else _build_report_lines(item, error)
    )
    if lines and failed:
        report.sections.append((SECTION, "\n".join(lines)))
    return report


def _get_violations(source: object) -> Sequence[tuple[str, object]]:
    return getattr(source, "violations", ())


def _build_report_lines(item: pytest.Item, error: BaseException | None) -> tuple[list[str], int]:
    """Save the runs of a test; return the lines for its report, and the number of bundles."""
    sources = sys.modules[FAILURES].get_runs() if FAILURES in sys.modules else []
    if not sources:
        return [], 0
    from simswarm.quoting import format_command
    from simswarm.testing import failures

    _, _, test = item.nodeid.partition("::")
    words = ["pytest", f"{failures.make_relative_to_cwd(item.path)}::{test}"]
    seed = item.config.getoption("simswarm_seed")
    if seed is not None:
        words.append(f"--simswarm-seed={seed}")
    if example := failures.get_last_example():
        words.append(f"--simswarm-example={example}")
    folder = failures.get_runs_directory(item.config)
    command = format_command(*words)
    lines = []
    omitted = bundles = 0
    for number, source in enumerate(sources, 1):
        has_violations = bool(_get_violations(source))
        if number <= len(sources) - MAX_SAVED_RUNS and not has_violations:
            omitted += 1
            continue
        if len(sources) > 1:
            lines.append(f"swarm {number} of {len(sources)}")
        by_check = isinstance(error, failures.CheckFailed) or has_violations
        try:
            saved = failures.save_run(source, folder, item.name, command, by_check=by_check)
        except OSError as problem:
            lines.append(f"the run can't be saved: {problem}")
        else:
            lines += saved.lines()
            bundles += saved.bundle is not None
    if omitted:
        lines.append(f"earlier swarms that violated no invariant and weren't saved: {omitted}")
    return lines, bundles


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    """Print how many failed runs were saved, and where."""
    failed = terminalreporter.stats.get("failed", ())
    kept = sum(getattr(report, "simswarm_bundles", 0) for report in failed)
    if kept:
        from simswarm.testing.failures import get_runs_directory

        runs = f"{kept} failed run{'' if kept == 1 else 's'}"
        terminalreporter.write_line(f"simswarm: {runs} saved in {get_runs_directory(config)}")
