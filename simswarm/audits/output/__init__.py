"""Presents the report of an audit, and saves its files.

content.py            the sentences and the YAML that all formats share
text_report.py        the report for a terminal
text_table.py         fits its table of downtimes into the terminal
page/                 the report as an HTML file
ci_outcomes.py        the findings as test results
override_file.py      the fixes as a Compose override file
earlier_override.py   keeps the data-safety settings of the file that it replaces
saving.py             writes files without discarding a user's edits
"""
