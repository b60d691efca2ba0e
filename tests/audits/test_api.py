"""Besides its findings, `simswarm.audit` gives its caller warnings and a verdict."""

import pytest

import simswarm

STACK = """\
services:
  web:
    image: web:1
    x-simswarm: {}
    deploy: {labels: {simswarm.accept.two-writers: it has no data}}
"""


@pytest.mark.slow
def test_warnings_reach_the_caller_and_the_json_names_no_unsaved_file(tmp_path):
    (tmp_path / "stack.yml").write_text(STACK)
    with pytest.warns(UserWarning, match="x-simswarm|two-writers") as caught:
        report = simswarm.audit(tmp_path / "stack.yml", nodes=1, jobs=1)
    misplaced, unused = (str(warning.message) for warning in caught)
    assert "has no effect under a service" in misplaced
    assert "two-writers" in unused
    assert {finding["scenario"] for finding in report.to_json()["findings"]} == {None}
