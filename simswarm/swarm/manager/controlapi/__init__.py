"""The control API: serves the requests of clients on the leader.

Reading order: `validation` (service specs), then one module per kind of object, with a
function for each request: `services`, `cluster` (nodes, too), `networks`, `secrets_configs`,
`volumes`. `listing` finds objects; `api` dispatches requests and sends responses.
"""
