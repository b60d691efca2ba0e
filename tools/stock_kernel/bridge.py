"""Send requests across a bridge of the user's own, as two bridged virtual machines would."""

from __future__ import annotations

from tools.stock_kernel.virtual_machine import VirtualMachine

_LOG = "/run/bridge.log"
_REQUEST = "nsenter --net=/run/netns/vm1 busybox timeout 3 busybox wget -qO- 192.0.2.2/hosts"
_LOG_REQUEST = f"{_REQUEST} >/dev/null && echo ok >>{_LOG} || echo failed >>{_LOG}"
_START = f"""
ip link add br0 up type bridge
for n in 1 2; do
  ip netns add vm$n
  ip link add port$n up master br0 type veth peer name eth0 netns vm$n
  ip -n vm$n address add 192.0.2.$n/24 dev eth0
  ip -n vm$n link set eth0 up
done
ip netns exec vm2 busybox httpd -h /etc
systemd-run --quiet sh -c 'while sleep 1; do {_LOG_REQUEST}; done'
"""


def start_requests(machine: VirtualMachine) -> None:
    """Create the bridge, and send one request per second until the machine stops."""
    machine.run_as_root(_START)


def collect_requests(machine: VirtualMachine) -> list[bool]:
    """Send one more request, and return the success of each request since the previous call."""
    output = machine.run_as_root(f"{_LOG_REQUEST}; mv {_LOG} {_LOG}.old; cat {_LOG}.old")
    return [outcome == "ok" for outcome in output.split()]
