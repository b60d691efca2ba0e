"""Export a running swarm as a scenario and a stack file, using only read-only API requests.

`snapshot.py` reads the swarm, `stack_file.py` describes its services exactly, `history.py` measures
their tasks, and `swarm_copy.py` writes the files. `runner/copied_swarm.py` begins a run from them.
"""
