"""Lists the standard library functions that are unsupported in the lab, or replaced by no-ops.

Invariants:
    I1. A system call in `os` aborts the run unless it is simulated or listed as harmless.
"""

from __future__ import annotations

import posix
import signal
from functools import partial
from types import BuiltinFunctionType
from typing import NoReturn

from simswarm.lab.process.scheduler import Calls, Scheduler, never

_HARMLESS = (
    "fspath", "strerror", "uname", "sysconf", "confstr", "device_encoding",
    "getuid", "geteuid", "getgid", "getegid", "getgroups", "getlogin", "getppid",
    "major", "minor", "makedev",
)  # fmt: skip
_SYSTEM_CALLS = tuple(
    name
    for name, value in vars(posix).items()
    if isinstance(value, BuiltinFunctionType) and name[0].islower() and name not in _HARMLESS
)
_REFUSED = {
    **{f"os:{name}": f"os.{name}" for name in _SYSTEM_CALLS},
    "subprocess:Popen.__init__": "a subprocess",
    "multiprocessing.process:BaseProcess.start": "a subprocess started by multiprocessing",
    "multiprocessing.synchronize:SemLock.__init__": "multiprocessing",
    "_posixshmem:shm_open": "shared memory",
    "ssl:SSLContext.wrap_socket": "TLS",
    "ssl:SSLContext.wrap_bio": "TLS",
    "sqlite3:connect": "the C extension sqlite3",
    "sqlite3:Connection": "the C extension sqlite3",
    "_dbm:open": "the C extension dbm.ndbm",
    "_gdbm:open": "the C extension dbm.gnu",
    "ctypes:CDLL.__init__": "a C library loaded by ctypes",
    "_socket:socket": "a socket whose class was defined before the simulation started",
    "socket:dup": "socket.dup",
    "socket:close": "socket.close",
    "fcntl:ioctl": "fcntl.ioctl",
    **{
        f"signal:{name}": f"signal.{name}"
        for name in ("alarm", "setitimer", "raise_signal", "pthread_kill", "sigwait")
    },
}
_NO_OPS = (
    "os:putenv", "os:unsetenv", "os:umask", "os:nice", "os:register_at_fork",
    "os:set_inheritable", "os:get_inheritable", "os:posix_fadvise",
    "fcntl:flock", "fcntl:lockf",  # no other process could hold the lock
    "signal:siginterrupt", "faulthandler:enable", "faulthandler:register", "syslog:syslog",
    "gc:enable", "gc:collect", "resource:setrlimit",
)  # fmt: skip
_EMPTY_DISK = posix.statvfs_result((4096, 4096, *[1 << 28] * 6, 0, 255))
CORES = 4


def build_fallback_replacements(scheduler: Scheduler) -> Calls:
    """Return the fallback replacements for standard library functions that aren't simulated."""

    def refuse(feature: str, /, *_: object, **__: object) -> NoReturn:
        scheduler.refuse(feature, "disable this feature in the program's settings if possible")

    return {
        **{name: partial(refuse, feature) for name, feature in _REFUSED.items()},
        **dict.fromkeys(_NO_OPS, lambda *_, **__: 0),
        # a member gets no signals, and ends only by a crash
        **dict.fromkeys(("signal:signal", "signal:getsignal"), lambda *_: signal.SIG_DFL),
        "signal:set_wakeup_fd": lambda *_, **__: -1,
        "signal:pause": partial(scheduler.wait, never),
        "atexit:register": lambda function, *_, **__: function,
        "os:statvfs": lambda path: _EMPTY_DISK,
        "os:cpu_count": lambda: CORES,
        "os:sched_getaffinity": lambda pid: set(range(CORES)),
    }
