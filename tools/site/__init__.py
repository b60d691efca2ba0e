"""Build the playground as static files, which run simswarm in the student's browser.

    index.html ──messages──> web/worker.js ──> python/static_playground.py ──> simswarm.play
    the page of `simswarm    Pyodide           session, reload                 unchanged
    play` + web/launcher.js

`python/` holds the modules that only the browser imports. They replace the three compiled packages
that have no build for Pyodide (bashkit, cel, cryptography) with JavaScript libraries.
"""
