"""Ordinary programs for `lab.Process` and `lab.maelstrom`, and the measurements made with them."""
