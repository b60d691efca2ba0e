"""Checks how soon and at what cost a swarm does its work, and that updates keep their promises."""
