"""The dispatcher, which tracks agent heartbeats, sends task assignments and stores task statuses.

Reading order: `sessions` (heartbeats and deadlines), `assignments` (what a node is sent), `status`
(batches reports into writes), `logbroker` (logs for clients), `dispatcher` (the control loop).
"""
