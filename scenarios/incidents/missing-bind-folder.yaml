# moby/moby#26485: a service with a wrong bind mount fills dockerd's log and the disk
# Swarm accepts the service, but doesn't create the directory. The node rejects each task because the source
# doesn't exist, and the manager replaces it, indefinitely. Logs aren't simulated; the rejected tasks are.
# Workaround: create the directory and constrain the service to its node. `max_attempts` at least ends the
# loop.
simswarm: 1
name: missing-bind-folder
title: Tasks are rejected indefinitely because a bind mount's directory is missing
until: 2m
cluster:
  managers: 1
  workers: 1
  engine: "20.10"
  nodes: {m1: {folders: [/data]}, w1: {folders: [/data]}}
stack:
  services:
    wrong: {image: "app:1", volumes: ["/datanotexist:/data"]}
    right: {image: "app:1", volumes: ["/data:/data"]}
events:
  - {id: late, at: 100s, docker: service ps wrong}
expect:
  - {name: it never runs, always: services.wrong.running == 0, during: 1s..end}
  - {name: the error names the folder, at_end: "services.wrong.last_error.contains('does not exist: /datanotexist')"}
  - {name: Swarm still tries after 100 s, eventually: "tasks['wrong.1'].state == 'assigned'", after: late}
  - {name: with the folder it runs, running: {service: right, exactly: 1, during: end}}
