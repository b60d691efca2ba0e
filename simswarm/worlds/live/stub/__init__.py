"""The program in the stub image: an HTTP server that emulates `images:` and `applications:`.

    guest agent ──role, commands──> stub <──probes── any health check (`guest/stub_image.py`)
                <──records───────    └── requests and calls, over the task's networks

The stub runs in every container that has no real image, so it imports only the standard library.
All its times are in seconds. The simulator implements the same behaviour in `sim/machine/engine.py`
and `sim/traffic/servers.py`.
"""
