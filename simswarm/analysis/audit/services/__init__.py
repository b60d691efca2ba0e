"""Infers facts about the services of a stack from its files, without running it.

profiles.py       combines the facts about each service
routes.py         how requests reach it
storage.py        where it keeps its data
data_changes.py   whether a new version still finds that data
quorums.py        which services replicate each other
lifetime.py       whether it is a server or a one-off command
memory_usage.py   how much memory it is declared to use
exclusions.py     which services can't be audited as written
"""
