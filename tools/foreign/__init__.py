"""Standalone programs that are tested with `lab.Process` and `lab.maelstrom`."""
