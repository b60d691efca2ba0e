"""State that survives a crash only in the lab never makes a program pass."""

import importlib
import logging
import sys
from pathlib import Path
from random import random
from time import sleep
from types import ModuleType

import pytest

from simswarm import lab
from simswarm.hunt.raft.plan import Crash

KILLS = {"members": 1, "seeds": 4, "assumes": lab.Assumes(crash="kill"), "budget": 0}
RESTART = lab.Plan(members=1, faults=(Crash(300, "m1", "nothing", 10),), fault_phase=600)
VALUES = {}


class Store(lab.Process):
    """Writes a file, but never reads its values from it."""

    def main(self):
        if not Path("log").exists():
            self.values().clear()
        Path("log").touch()

    def serve(self, command):
        if command.op == "write":
            self.values()[command.key] = command.input
            Path("log").write_text(command.input)
        return self.values().get(command.key)


class InGlobal(Store):
    def values(self):
        return VALUES


class InClass(Store):
    registers = lab.Registers()

    def values(self):
        return self.registers.values


def in_closure(enclosed):
    class InClosure(Store):
        def values(self):
            return enclosed

    return InClosure


@pytest.mark.slow
@pytest.mark.parametrize(
    ("adapter", "name"),
    [(InGlobal, "VALUES"), (InClass, "registers"), (in_closure({}), "enclosed")],
)
def test_a_store_in_the_adapters_module_is_undecided(adapter, name):
    report = lab.hunt(adapter, **KILLS)
    assert not report.held
    assert f"`{name}`" in report.why_undecided
    assert lab.run_plan(adapter, RESTART).verdict == "unchecked"
    assert lab.hunt(adapter, **KILLS, ignore="members share no state").held


def test_a_store_in_a_library_that_is_imported_outside_main_is_undecided(tmp_path, monkeypatch):
    (tmp_path / "early.py").write_text("DATA = {}\ndef data(): return DATA\n")
    monkeypatch.syspath_prepend(tmp_path)
    # This makes monkeypatch remove the module afterwards, even if the test fails.
    monkeypatch.setitem(sys.modules, "early", None)
    monkeypatch.delitem(sys.modules, "early")
    monkeypatch.setitem(globals(), "early", importlib.import_module("early"))

    class InLibrary(Store):
        def values(self):
            return early.data()  # noqa: F821

    assert "`DATA`" in lab.hunt(InLibrary, **KILLS).why_undecided


def test_shared_state_is_noticed_even_if_the_run_ends_as_it_began():
    state = {}

    class Tidies(InGlobal):
        def main(self):
            self.own = {}
            if not state.pop("has booted", False):
                state["has booted"] = True

        def values(self):
            return self.own

    plan = lab.Plan(members=1, faults=RESTART.faults, clients=0)
    assert "`state`" in lab.run_plan(Tidies, plan).message


def test_constants_loggers_and_lists_that_only_grow_are_no_shared_state():
    seen, settings, logger = [], {"file": Path("a", "..", "log")}, logging.getLogger("store")

    class Durable(lab.Process):
        def main(self):
            logger.setLevel(logging.INFO)
            sleep(random() / 1000)

        def serve(self, command):
            assert settings["file"].name == "log" in str(settings["file"])
            seen.append(command)
            path = Path(command.key)
            if command.op == "write":
                Path("new").write_text(command.input)
                Path("new").rename(path)
            return path.read_text() if path.exists() else None

    assert lab.run_plan(Durable, RESTART).verdict == "passed"
    assert seen


@pytest.mark.slow
@pytest.mark.parametrize(
    ("body", "warns"),
    [
        ("return globals()['DATA']", True),
        ("return globals().setdefault('NEW_DATA', {})", True),
        ("return vars(sys.modules[__name__])['DATA']", True),
        ("return sys._getframe().f_globals['DATA']", True),
        ("return eval('DATA')", True),
        ("import indirect; return indirect.DATA", True),
        ("setattr(sys, 'DATA', getattr(sys, 'DATA', {})); return sys.DATA", True),
        ("return vars(self).setdefault('own', dict(globals()['DATA']))", False),
    ],
)
def test_the_report_warns_of_state_that_is_changed_indirectly(body, warns, monkeypatch):
    module = ModuleType("indirect")
    monkeypatch.setitem(sys.modules, "indirect", module)
    vars(module).update(sys=sys, Store=Store, DATA={})
    exec(f"class Member(Store):\n def values(self): {body}", vars(module))
    report = str(lab.hunt(module.Member, **KILLS))
    vars(sys).pop("DATA", None)
    assert ("warning: shared state" in report) is warns
    assert ("DATA`" in report) is warns
