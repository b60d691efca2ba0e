"""The JSON of the Docker Engine API, in both directions.

`object_json` and `service_json` write it; `bodies` and `service_specs` read it, and `answers`
reads a real engine's objects. `versions` has what differs between versions of the API.
`go_structs` lists Docker's Go types. The server is `serve`.
"""
