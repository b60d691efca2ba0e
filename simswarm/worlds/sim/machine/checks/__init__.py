"""The checks that dockerd and runc make before a container runs; `daemon.py` lists them."""
