"""Tables, templates and descriptions of objects, as docker prints them.

All functions take objects as JSON of the Engine API (`docker/api/`), as docker's own client does.

Reading order: `table`, `units`; then one module for each kind of object. Formats that only one
command prints are in `commands/`.
"""
