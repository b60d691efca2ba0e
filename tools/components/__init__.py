"""Runs a single control-plane component on test cases recorded from Docker's code.

    python -m tools.components COMPONENT < cases.jsonl > answers.jsonl

Compare the answers with those that swarmkit gave to the same cases: `COMPONENTS` in `__main__.py`
lists the components. The expected answers are not part of this package.
"""
