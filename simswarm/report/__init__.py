"""Human-readable output for a run: its story in sentences, plots, and an interactive HTML page.

A module imports only from the rows below it; import-linter enforces this.

    impact                the table of what a run did to each service
    viewer/               the HTML page
    task_path/, request   the explanation of one task, and of one request
    story/, plots/        the events of a run as sentences; the figures
    sentences             the descriptions of single records, which all outputs share
    facts/                readers of the trace, which all outputs share
    phases                the parts of a convergence time
    pipeline, wrapping    the formats of CI pipelines; line wrapping for terminals
"""
