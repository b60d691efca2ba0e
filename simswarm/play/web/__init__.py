"""Serve the playground as a web page on the loopback interface.

    assets/*.js ──HTTP──> server.py ──> access.py ──> app.py ──> workspace.py ──> console.py
                                                                      └─────────> run_feed.py

The server holds all state except the selected tab and unsent input. The page polls for the messages
in `messages.py`, and draws the cluster with the viewer's script. Without a server, a Web Worker
passes the same requests to the `PageApi` of `app.py`; see `tools/site/`.
"""
