"""Human-readable output for a run: its story in sentences, plots, and an interactive HTML page.

The main modules are `story` (the events of a run as sentences), `figure` (plot style and output
files), `sample` (measured values and their distribution), `timeline` (tasks, roles and secrets over
time) and `viewer` (the HTML page).
"""
