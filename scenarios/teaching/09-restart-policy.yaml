simswarm: 1
name: restart-policy
title: Four containers exit under four different restart policies
question: When is a container that exits restarted, and how often?
cluster: {managers: 1, workers: 3}
stack:
  services:
    always: {image: "ends:0"}
    on-failure: {image: "ends:0", deploy: {restart_policy: {condition: on-failure}}}
    never: {image: "ends:1", deploy: {restart_policy: {condition: none}}}
    thrice: {image: "ends:1", deploy: {restart_policy: {delay: 1s, max_attempts: 3}}}
images: {"ends:0": {exit: {after: 10s, code: 0}}, "ends:1": {exit: {after: 5s, code: 1}}}
until: 90s
expect:
  - {name: started again and again, eventually: "services.always.running == 1", after: 70s, within: 20s}
  - {name: an end without error is an end, always: "services['on-failure'].tasks == 0", during: 20s..end}
  - {name: not once more, always: "services.never.tasks == 0", during: 20s..end}
  - {name: once and three times more, at_end: "services.thrice.tasks == 0 && services.thrice.failed == 4"}
look_for: >-
  The condition `any` (the default) always restarts it, after 5 s. `on-failure` doesn't restart it after exit
  code 0, `none` never restarts it, and `max_attempts` limits the restarts. A service that is no longer
  restarted stays at 0 replicas until an operator intervenes.
