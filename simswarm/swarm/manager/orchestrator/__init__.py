"""Control loops that create, replace, update and delete the tasks of services.

Reading order: `tasks` (one task, and which tasks belong together), `restart` (replaces ended
tasks), `updates` (rolling updates and rollbacks), `reconciler` (the base of all service
orchestrators). Then the control loops: `replicated`, `global_services`, `jobs`, `reaper`,
`enforcers`.

Source: swarmkit manager/orchestrator.
"""
