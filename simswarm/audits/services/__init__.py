"""Infers facts about the services of a stack from its files, without running it.

profiles.py       combines the facts about each service
routes.py         how requests reach it
sites.py          what the requests of its clients need
data_changes.py   whether a new version still finds its data
quorums.py        which services replicate each other
memory_usage.py   how much memory it is declared to use
oversized.py      which services are too large to audit as written
"""
