"""Runs each argument as a command line of the installed `simswarm` script.

Each command gets its own process, forked after the imports that most commands would repeat.
Prints the exit code and output of each command line as JSON.
"""

import gc
import json
import os
import runpy
import shlex
import sys
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryFile

import_module("simswarm.api")
import_module("simswarm.cli.app")
gc.freeze()
script = str(Path(sys.executable).with_name("simswarm"))
results = {}
for line in sys.argv[1:]:
    with TemporaryFile("a+") as output:
        if (child := os.fork()) == 0:
            os.dup2(output.fileno(), sys.stdout.fileno())
            os.dup2(output.fileno(), sys.stderr.fileno())
            sys.argv = [script, *shlex.split(line)]
            runpy.run_path(script, run_name="__main__")
            raise AssertionError("the script returned without an exit code")
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        output.seek(0)
        results[line] = code, output.read()
print(json.dumps(results))
