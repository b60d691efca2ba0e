"""The managers' side of all agents: tracks which are alive, sends them tasks, stores their reports.

Reading order: `sessions` (heartbeats and deadlines), `assignments` (what a node is sent), `status`
(batches reports into writes), `logbroker` (logs for clients), `dispatcher` (the control loop).
"""
