"""Pack the modules and the standard library as bytecode, which would take a browser long to make.

`precompile.mjs` runs this script in Pyodide, with the build directory at /build.
"""

import marshal
from collections.abc import Mapping
from importlib.util import MAGIC_NUMBER
from pathlib import Path
from zipfile import ZIP_DEFLATED, ZipFile

MODULES = Path("/build/modules")
STANDARD_LIBRARY = Path("/build/site/lib/pyodide/python_stdlib.zip")
NEEDS_SOURCE = ("anyio/",)
"""The packages that parse their own source in order to import lazily."""
UNUSED_LIBRARY = ("_pyrepl/", "pdb.py", "pydoc", "doctest.py", "unittest/", "xmlrpc/")
"""Large parts of the standard library that nothing imports."""
HEADER = MAGIC_NUMBER + bytes(12)
"""The start of a .pyc file. Without a source file, its flags, time and size are ignored."""


def write_archive(path: Path, files: Mapping[str, bytes]) -> None:
    with ZipFile(path, "w", ZIP_DEFLATED) as archive:
        for name, content in sorted(files.items()):
            if name.endswith(".py") and not name.startswith(NEEDS_SOURCE):
                code = compile(content, name, "exec", dont_inherit=True)
                archive.writestr(f"{name}c", HEADER + marshal.dumps(code))
            else:
                archive.writestr(name, content)


def main() -> None:
    paths = (path for path in MODULES.rglob("*") if path.is_file())
    modules = {path.relative_to(MODULES).as_posix(): path.read_bytes() for path in paths}
    write_archive(Path("/build/site/python.zip"), modules)
    with ZipFile(STANDARD_LIBRARY) as archive:
        names = (name for name in archive.namelist() if not name.startswith(UNUSED_LIBRARY))
        library = {name: archive.read(name) for name in names}
    write_archive(STANDARD_LIBRARY, library)


if __name__ == "__main__":
    main()
