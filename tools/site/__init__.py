"""Build the playground as static files, which run simswarm in the student's browser.

    index.html ──messages──> web/worker.js ──> python/static_playground.py ──> simswarm.play
    web/launcher.js          Pyodide           start, reload                   as in the wheel

`python/` holds the modules that only the browser imports. They replace the three compiled packages
that have no build for Pyodide (bashkit, cel, cryptography) with JavaScript libraries.
"""
