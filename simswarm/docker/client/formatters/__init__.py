"""Formats swarm objects as the Docker CLI prints them: tables, templates and `--pretty` output.

All functions take objects as JSON of the Engine API (`docker/api/`), as docker's own client does.

Reading order: `table`, `units`; then one module for each kind of object. Formats that only one
command prints are in `commands/`.
"""
