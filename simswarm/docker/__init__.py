"""Docker's formats and its client: all that turns what people write into specs, and back.

`client` has the command lines (`docker service update …`), `compose` the stack files, and `api` the
JSON of the Engine API. The modules beside them are shared by the three.
"""
