"""Run the stub: `python -m simswarm.worlds.live.stub DIRECTORY ADDRESS`.

The stub creates its socket for the guest agent in DIRECTORY, and listens on ADDRESS.
"""

import os
import signal
import sys

_NON_STOP_SIGNALS = (
    "SIGKILL",
    "SIGSTOP",
    "SIGCONT",
    "SIGCHLD",
    "SIGPIPE",
    "SIGURG",
    "SIGSEGV",
    "SIGBUS",
)


def _main() -> None:
    stop_signals = signal.valid_signals() - {signal.Signals[name] for name in _NON_STOP_SIGNALS}
    # Block the signals: PID 1 would ignore any that arrives before its handler is installed.
    signal.pthread_sigmask(signal.SIG_BLOCK, stop_signals)
    from simswarm.worlds.live.stub.process import run

    os._exit(run(sys.argv[1], sys.argv[2], stop_signals))


if __name__ == "__main__":
    _main()
