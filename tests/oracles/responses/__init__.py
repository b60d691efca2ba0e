"""Checks that managers respond correctly to client requests.

`history` stores the committed versions of all objects. `control` compares the control API's
responses with that history, and `logs` compares `service logs` with the containers' output.
"""
