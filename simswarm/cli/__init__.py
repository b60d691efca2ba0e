"""The command line.

`app` lists the commands; each has a module of its own that imports what it needs when it is
called, so that `simswarm --help` is quick. `show` prints text for people on stderr; results go to
stdout. `exits` turns errors into exit codes.
"""

from __future__ import annotations

import gc
import io
import os
import sys
from contextlib import suppress


def main() -> None:
    """Entry point of `simswarm`."""
    _prepare_streams()
    if sys.argv[1:] == ["--version"]:
        # answer before the slow imports
        from simswarm import __version__
        from simswarm.base.edition import ENGINE

        print(f"simswarm {__version__} (engine {ENGINE})")
        return
    # Imports create some 100,000 objects and runs leave few cycles: short runs need no collection.
    gc.set_threshold(200_000)
    # pydantic would look through all installed packages for plugins of its own
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "1")
    # numpy would start a thread for each core, which spins for 0.07 s and is never needed
    os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
    from simswarm.cli.app import run
    from simswarm.cli.state import state

    state.owns_process = True
    code = run(sys.argv[1:])
    if "multiprocessing.resource_tracker" in sys.modules:
        sys.exit(code)  # workers that weren't forked have semaphores, which a normal exit removes
    with suppress(OSError):
        sys.stdout.flush()
        sys.stderr.flush()
    os._exit(code)  # freeing every object would take a tenth of a short run


def _prepare_streams() -> None:
    """Replace missing stdout and stderr, and escape characters that they can't encode."""
    for name in ("stdout", "stderr"):
        stream = getattr(sys, name)
        if stream is None:
            setattr(sys, name, open(os.devnull, "w"))  # noqa: SIM115 - until the end
        elif isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")
