"""Readers of the trace, which derive the facts that the story, the plots and the viewer share.

Begin with `history`, which turns records into intervals. `links` and `quorum` track reachability,
`knowledge` the nodes' service discovery tables, and `left_data` the data that tasks leave behind.
`outage_times`, `failure_causes` and `dropped_nodes` determine when and why requests failed.
"""
