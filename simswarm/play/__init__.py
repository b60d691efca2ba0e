"""Run an interactive Swarm playground in the browser or the terminal (`simswarm play`).

    web/ ────────┬──> prompt.py ──> shell.py ──> programs/ ──> playground.py ──> serve's Session
    terminal.py ─┘    limits        bash syntax  docker, sim   clock, rewind     recording

A front end passes command lines to a `Prompt`, whose shell runs in memory and calls the programs.
Programs change the swarm only by injecting scenario events into the session, so every session can
be saved, replayed and rewound. `lessons/` checks a student's progress against the playground.

No input reaches a real shell, file, environment variable or network.
"""
