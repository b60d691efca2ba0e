"""Run nodes as real processes, with asyncio, sockets, files and Docker."""
