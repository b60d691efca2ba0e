"""Run nodes as real processes, with asyncio, sockets, files and Docker.

This package runs inside a host, and the layers keep it from importing the runner. The code that
controls the hosts from outside is in `simswarm.live`; `LiveWorld` is in `live/supervisor/world.py`.
"""
