"""The JSON of the Docker Engine API, in both directions.

`object_json` and `service_json` write it; `bodies` and `service_specs` read it. The server is
`runner/serve`.
"""
