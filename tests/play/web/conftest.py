"""A served playground with a paused clock."""

from __future__ import annotations

import pytest

from tests.play.web.served import served_page


@pytest.fixture
def server(caplog):
    with served_page() as page:
        yield page
    assert [record.getMessage() for record in caplog.get_records("call")] == []
