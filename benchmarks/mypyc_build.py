"""Compile the hot path of a copy of this tree with mypyc, in place, for `compiled.py`.

Constants become `Final`, and the values that every step makes become native classes. The other
msgspec classes stay interpreted, because mypyc drops class keywords: their module runs their text
with `exec`, and mypy reads them from a stub. The result is only fit for measuring.
"""

from __future__ import annotations

import ast
import importlib
import re
import subprocess
import sysconfig
from concurrent.futures import ThreadPoolExecutor
from enum import Enum
from pathlib import Path
from typing import Any, get_args

from msgspec import Struct

from simswarm.base.effects import Effect, Input

HOT_PATH = re.compile(
    r"simswarm/(base/(effects|time|records|entropy)|wire/codec|(raft|raftmember|store)/[a-z]\w+"
    r"|sim/(kernel|driver|digest|calls|recorder|distributions|network/(streams|links|network)"
    r"|machine/(timers|clock|disk|write_barrier))|node/node|manager/(manager|replica|forwarding)"
    r"|check/(monitor|raft_rules|raft_safety|ballots|committed))\.py"
)
NATIVE = {"Now", "Outgoing", "Ready", *(kind.__name__ for kind in get_args(Input | Effect))}
_IMPORTS = "from typing import TYPE_CHECKING, Any, ClassVar, Final, cast"
_REWRITES = (
    (r"Encoder\(\)", "Encoder(enc_hook=lambda value: value.as_array())"),  # for the digest
    (r" in (\(([\w.]+, )*\*[\w.*, ]+\))", r" in tuple(\1)"),  # mypyc fails on `in (a, *b)`
    (r"(?m)^( +\w+ = )(\(.+ for .+\))$", r"\1iter(\2)"),  # it turns a generator into a list
    (r"\bNone if ", "cast(Any, None) if "),  # and may give both branches the type None
)
_CONFIG = """[mypy]
ignore_errors = True
[mypy-numpy.*,cryptography.*,pydantic.*,networkx.*,scipy.*,rich.*,ruamel.*]
follow_imports = skip
[mypy-simswarm.testing.*,simswarm.runner.*,simswarm.scenario.*,simswarm.campaign.*,simswarm.hunt.*]
follow_imports = skip
"""


def native(node: ast.ClassDef, tag: object) -> str:
    """Return a value class as a plain class; `as_array` is what msgspec would have encoded."""
    fields = [item for item in node.body if isinstance(item, ast.AnnAssign)]
    names = tuple(ast.unparse(field.target) for field in fields)
    body = [
        f"__match_args__: Final = {names}",
        f"def __init__(self, {', '.join(map(ast.unparse, fields))}) -> None:",
        *([f"    self.{name}: Final = {name}" for name in names] or ["    pass"]),
        "def as_array(self) -> object:",
        f"    return [{tag!r}, {', '.join(f'self.{name}' for name in names)}]",
        *"\n".join(ast.unparse(m) for m in node.body if isinstance(m, ast.FunctionDef)).split("\n"),
    ]
    return "\n    ".join([f"class {node.name}:", *body])


def annotated(node: ast.stmt, qualifier: str) -> ast.stmt:
    """Add `Final` or `ClassVar` to an assignment, unless it defines a type or a special name."""
    if isinstance(node, ast.Assign) and len(node.targets) == 1:
        name, kind = ast.unparse(node.targets[0]), qualifier
    elif isinstance(node, ast.AnnAssign) and qualifier == "Final" and node.value:
        name, kind = ast.unparse(node.target), f"Final[{ast.unparse(node.annotation)}]"
    else:
        return node
    if name == "__slots__":
        return ast.Pass()
    if not re.fullmatch(r"_?([A-Z][A-Z\d_]+|[a-z][a-z\d_]*)", name) or "[Final" in kind:
        return node
    return ast.parse(f"{name}: {kind} = {ast.unparse(node.value or node)}").body[0]


def transform(path: Path) -> tuple[str, str]:
    """Return a module's text for mypyc, and the stub of the classes that stay interpreted."""
    module = importlib.import_module(".".join(path.with_suffix("").parts))
    text = path.read_text()
    for pattern, replacement in _REWRITES:
        text = re.sub(pattern, replacement, text)
    if path.stem == "kernel":  # a `float` parameter would turn integer times into floats
        text = re.sub(r"(: |-> )float\b", r"\1Any", text)
    parts, stub, moved = [], [], set()
    for node in ast.parse(text).body:
        if isinstance(node, ast.Import | ast.ImportFrom):
            stub.append(ast.unparse(node))
        if not isinstance(node, ast.ClassDef):
            parts.append(ast.unparse(annotated(node, "Final")))
        elif node.name in NATIVE and issubclass(kind := getattr(module, node.name), Struct):
            parts.append(native(node, kind.__struct_config__.tag))
        elif issubclass(getattr(module, node.name), Struct | tuple):
            moved.add(node.name)
            stub.append(ast.unparse(node))
            source = f"from __future__ import annotations\n{stub[-1]}"
            parts.append(f"if TYPE_CHECKING: from {module.__name__}_values import {node.name}")
            parts.append(f"exec({source!r}, globals())")
        elif issubclass(getattr(module, node.name), Enum):  # mypyc may load a member as an `int`
            member = r"(?m)^(    [A-Z_]+ = )(.+)"
            parts.append(re.sub(member, r"\1cast(Any, \2)", ast.unparse(node)))
        else:
            node.body = [annotated(item, "ClassVar") for item in node.body]
            parts.append(ast.unparse(node))
    parts.insert(2, _IMPORTS)  # after the docstring and the import from `__future__`
    others = [name for name in vars(module) if name not in moved and not name.startswith("__")]
    stub.insert(1, f"from {module.__name__} import {', '.join(others)}")
    return "\n".join(parts), "\n".join(stub)


def link(extension: Any) -> None:
    """Compile an extension's C files, on all cores, and put the library in its place."""
    include = [f"-I{path}" for path in (*extension.include_dirs, sysconfig.get_path("include"))]
    flags = ["-fPIC", "-fwrapv", "-DNDEBUG", *extension.extra_compile_args, "-w", *include]
    commands = [["cc", *flags, "-c", name, "-o", f"{name}.o"] for name in extension.sources]
    with ThreadPoolExecutor() as pool:
        list(pool.map(subprocess.check_call, commands))
    library = extension.name.replace(".", "/") + sysconfig.get_config_var("EXT_SUFFIX")
    subprocess.check_call(["cc", "-shared", *(words[-1] for words in commands), "-o", library])


def main() -> None:
    """Transform and compile the copy in the current folder."""
    if Path(".git").exists():
        raise SystemExit("this rewrites the sources; run python -m benchmarks.compiled instead")
    paths = sorted(path for path in Path().rglob("*.py") if HOT_PATH.fullmatch(str(path)))
    for path, (text, stub) in [(path, transform(path)) for path in paths]:
        path.write_text(text)
        path.with_name(f"{path.stem}_values.pyi").write_text(stub)
    Path("mypy.ini").write_text(_CONFIG)
    mypycify = importlib.import_module("mypyc.build").mypycify
    extensions = mypycify(list(map(str, paths)), opt_level="1", debug_level="0", multi_file=True)
    with ThreadPoolExecutor() as pool:
        list(pool.map(link, extensions))


if __name__ == "__main__":
    main()
