"""Start node processes, control their faults and collect their traces."""
