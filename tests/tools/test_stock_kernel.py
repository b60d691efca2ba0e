"""The comparison of a machine's state allows only what the reference says may remain."""

import pytest

from tools.stock_kernel.state import find_changes


@pytest.mark.parametrize(
    ("before", "after", "is_allowed"),
    [
        (set(), {"module vxlan", "device /dev/loop0", "sysctl net.ipv4.vs.conntrack = 0"}, True),
        (set(), {"sysctl net.bridge.bridge-nf-call-iptables = 0"}, True),
        ({"sysctl kernel.ns_last_pid = 1"}, {"sysctl kernel.ns_last_pid = 2"}, True),
        (set(), {"sysctl net.bridge.bridge-nf-call-ip6tables = 1"}, False),
        ({"sysctl vm.swappiness = 60"}, {"sysctl vm.swappiness = 0"}, False),
        (set(), {"firewall table inet probe {"}, False),
        (set(), {"loop /dev/loop0: (/state/disk.ext4)"}, False),
        ({"profile docker-default (enforce)"}, set(), False),
    ],
)
def test_only_modules_and_their_harmless_additions_may_remain(before, after, is_allowed):
    assert any(find_changes(before, after)) != is_allowed
