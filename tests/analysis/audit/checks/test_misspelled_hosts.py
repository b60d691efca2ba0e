"""A host that is almost the name of a service is not assumed to resolve."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.assumptions import list_host_assumptions
from simswarm.analysis.audit.checks.host_names import describe_misspelled_hosts
from tests.analysis.audit.probed import set_up


@pytest.mark.parametrize(
    ("host", "is_typo"),
    [
        ("postgress", True),
        ("postgrs", True),
        ("postgras", True),
        ("psotgres", True),
        ("postgres2", False),
        ("pstgrs", False),
    ],
)
def test_a_host_one_edit_away_from_a_service_is_not_checked(tmp_path, host, is_typo):
    services = {
        "postgres": {"image": "postgres:16"},
        "api": {"image": "shop/api:1", "environment": {"PGHOST": host}},
    }
    audit_input = set_up(tmp_path, services).audit_input
    lines = list(describe_misspelled_hosts(audit_input))
    assert ["did you mean 'postgres'?" in line for line in lines] == ([True] if is_typo else [])
    assert bool(list(list_host_assumptions(audit_input))) is not is_typo
