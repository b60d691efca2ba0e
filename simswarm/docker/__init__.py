"""Docker's file formats and command-line client: converts user input to Swarm specs, and back.

`client` implements the command lines (`docker service update …`), `compose` loads stack files, and
`api` converts the JSON of the Engine API. The other modules are shared by these three packages.
"""
