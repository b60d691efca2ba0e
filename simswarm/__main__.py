"""Entry point for `python -m simswarm`, which is equivalent to the `simswarm` command."""

import os
import sys

if __name__ == "__main__":
    # `-m` puts the current directory first on the path, and it may contain untrusted code.
    # Remove it before any import that searches the path; `os` and `sys` are built in.
    if not sys.flags.safe_path and sys.path[0] != os.path.dirname(os.path.dirname(__file__)):
        del sys.path[0]

    from simswarm.cli import main

    main()
