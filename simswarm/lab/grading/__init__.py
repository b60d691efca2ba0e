"""Grades a student's node without running any of its code in the grader's process.

    grader.py, stages.py ──JSON lines──> launcher.py ──> host.py ──> the student's class
    (seeds, verdicts, results)           (isolates)  └─> or the student's program

`sandbox.py` copies the submission, and `software.py` selects the other files that it can read.
"""
