"""Checks that task and container state changes have a cause, and that nodes match the store."""
