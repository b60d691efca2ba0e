"""Checks that whatever happens to tasks, containers and nodes has a cause, and that nodes and
managers agree."""
