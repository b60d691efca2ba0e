"""Implement the commands that the playground adds to the shell."""
