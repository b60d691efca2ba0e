"""Stack files, as `docker stack deploy` reads them: from text to the specs of services.

Reading order: `loader` (docker's steps), `yaml`, `variables`, `schema`, `decode`, `merge`; `model`
is their result, which `stacks` and `stack_services` convert to specs. The files that a stack names
are read by `scenario/loading`.
"""
