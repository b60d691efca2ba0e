"""Run the stand-in: `python -m simswarm.worlds.live.stand_in FOLDER ADDRESS`.

It puts its socket for the guest agent into FOLDER, and listens on ADDRESS.
"""

import os
import signal
import sys

_OTHER_USES = ("SIGKILL", "SIGSTOP", "SIGCONT", "SIGCHLD", "SIGPIPE", "SIGURG", "SIGSEGV", "SIGBUS")


def _main() -> None:
    stop_signals = signal.valid_signals() - {signal.Signals[name] for name in _OTHER_USES}
    # A container's first process would lose a signal that arrives before it has a handler.
    signal.pthread_sigmask(signal.SIG_BLOCK, stop_signals)
    from simswarm.worlds.live.stand_in.process import run

    os._exit(run(sys.argv[1], sys.argv[2], stop_signals))


if __name__ == "__main__":
    _main()
