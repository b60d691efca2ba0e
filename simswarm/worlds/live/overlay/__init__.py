"""Overlay networking for simswarm's node in a host container, driven by its gossip tables.

    container ── veth ──> bridge swN ──> tunnel vxN ── VXLAN, UDP 4789 on lan0 ──> another host
                             └── the gateway: virtual IPs, published ports, DNS

`forwarding.py` derives the desired kernel state from the tables, `scripts.py` generates the
commands that establish it, and `networking.py` runs them.
"""
