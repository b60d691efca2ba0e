# The leader reboots, and a release is rolled back. No expectation allows that.
simswarm: 1
seed: 2
stack:
  shop:
    services:
      web: {image: "web:1", deploy: {replicas: 2, update_config: {failure_action: rollback}}}
images: {"web:2": {exit: {after: 1s, code: 1}}}
begin: converged
events:
- {id: reboot, at: 5s, crash: leader, for: 5s}
- {id: release, at: 70s, update: {service: web, image: "web:2"}}
expect:
- availability: {service: web, min: 1, during: reboot}
- converged: {after: release, within: 60s}
