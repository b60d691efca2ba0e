"""Runs a scenario on a live swarm (`worlds/live`).

`support` says what can't run live, `runner` plays the scenario in real time, `traffic` sends its
requests, and `keeper` restarts nodes between runs.
"""
