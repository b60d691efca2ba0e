"""The program of the stand-in image: an HTTP server that acts out `images:` and `applications:`.

    guest agent ──role, orders──> stand-in <──probes── any health check (`guest/stand_in_image.py`)
                <──records─────      └── requests and calls, over the task's networks

It starts in every container that has no real image, so it imports only the standard library. Its
times are in seconds. The simulator does the same in `sim/machine/engine.py` and
`sim/traffic/servers.py`.
"""
