"""The networks of simswarm's node in its host, built from that node's own gossiped tables.

    container ── veth ──> bridge swN ──> tunnel vxN ── VXLAN, UDP 4789 on lan0 ──> another host
                             └── the gateway: virtual IPs, published ports, DNS

`forwarding.py` derives from the tables what the kernel should do, `scripts.py` writes the commands
for it, and `networking.py` runs them.
"""
