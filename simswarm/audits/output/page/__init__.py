"""Writes an audit report as a single HTML file, on which each finding opens its simulation run.

    document.py   reruns the findings and assembles the file, with page.css and page.js
    sections.py   the verdict, the findings and the assumptions
    table.py      the table of downtimes, whose cells link to findings
    replay.py     the viewer's page for one finding, at the moment of the damage

Invariant: text from a stack is never markup, and the page allows only its own scripts and styles.
"""
