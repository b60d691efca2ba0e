"""The run on a stock kernel exempts only requests that were sent too late."""

import pytest

from tools.stock_kernel.__main__ import has_worked


@pytest.mark.parametrize(
    ("verdict", "message", "lost", "works"),
    [
        ("pass", "0 failed requests (at most 0)", "", True),
        ("pass", "0 failed requests (at most 0)", "the stream ended", False),
        ("undecided", "10 requests of 'vip' went unmeasured: too slow", "", True),
        ("undecided", "11 requests of 'vip' went unmeasured: too slow", "", False),
        ("undecided", "1 failed request (at most 0), perhaps because of a stall", "", False),
        ("fail", "1 failed request (at most 0)", "", False),
    ],
)
def test_a_path_works_if_enough_requests_were_sent_and_none_failed(verdict, message, lost, works):
    expectations = [{"verdict": verdict, "message": message}]
    result = {"verdict": verdict, "live": {"undecided": lost}, "expectations": expectations}
    assert has_worked(result) is works
