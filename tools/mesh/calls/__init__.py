"""Compare failed calls to virtual IPs and published ports with recordings of Engine 28."""
