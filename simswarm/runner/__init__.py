"""Executes a run, driven by a scenario file, Python or a docker client, and computes its verdict.

    runner ──┬── form:   startup ──> bootstrap, copied_swarm, initial_stacks
             ├── play:   stepper, run_length
             └── finish: result_builder ──> verdict

    simulation ──┬─> events, traffic ──> the world
                 └─> state ──> progress ──> expectations

The runner leads one `simulation` through the three phases. Before them, `support` refuses what
can't be run, `faults` draws the random faults, and `implied_settings` completes the scenario.
`options` holds the caller's choices. `state` is what events and expectations see, `progress` finds
what Swarm is waiting for, and `verdict` finds the remarks that qualify a verdict. `seeds` selects
the run that decides a file's verdict.

The other modules build on the runner. `interactive` injects events into a running swarm, and
`cluster` and `environment` offer that to Python programs. `seek` repeats a run up to a time,
`fork` repeats it with more events, and `explain` repeats it to follow one task or request.
"""
