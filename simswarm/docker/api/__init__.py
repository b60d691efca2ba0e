"""Converts between the JSON of the Docker Engine API and simswarm's objects.

`object_json` and `service_json` serialize objects. `bodies` and `service_specs` parse requests, and
`responses` parses the responses of a real engine. `versions` describes the differences between API
versions, and `go_structs` lists Docker's Go types. The HTTP server is in `simswarm.serve`.
"""
