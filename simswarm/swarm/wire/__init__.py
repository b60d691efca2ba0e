"""All messages between nodes, and the codec that encodes them.

Raft's messages are in `raft/messages.py`; the others are here. `codec` is the registry of all of
them.
"""
