"""Shows a run to people: its story in sentences, plots, and a page to explore.

`story` (a run in sentences), `figure` (style and files), `sample` (measured values and their
distribution), `timeline` (tasks, roles and secrets over time), `viewer` (one HTML file).
"""
