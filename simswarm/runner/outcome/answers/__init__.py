"""Checks what managers answer to clients.

`history` has the committed versions of all objects. `control` compares the answers of the control
API with them, and `logs` compares `service logs` with what containers have printed.
"""
