"""Loads stack files as `docker stack deploy` does, and converts them to service specs.

Reading order: `loader` (the loading steps), `yaml`, `variables`, `schema`, `decode`, `merge`. Their
result is defined in `model`, and `stacks` and `stack_services` convert it to specs. The files that
a stack refers to are read by `scenario/loading`.
"""
