"""Runs an unmodified Python program as a cluster member, by patching the standard library.

    program ──> standard library ──seam──> threads, clocks, sockets, files ──> the lab's effects

Reading order: `program` and `maelstrom` (the public API), `group` (all machines of a run),
`machine` (one member from boot to crash), `seam` (the only module that patches the standard
library), and `scheduler`. `shared_state` detects data that survives a reboot. Each other module
simulates a part of the operating system; its `calls` maps standard library functions to their
replacements.

The rest of the lab doesn't import this package, and uses only the protocols in `lab/hosting.py`.
"""

import sys

from simswarm.extras import UnsupportedPlatform

if sys.platform == "win32":
    raise UnsupportedPlatform(
        "lab.Process and lab.maelstrom need Linux or macOS; on Windows, use WSL"
    )
