# expect: W209 7:34 'restart: "no"' has no effect, so Swarm restarts setup; set deploy.restart_policy.condition: none
simswarm: 1
stack:
  version: "3.8"
  services:
    # Only the first service lacks a policy.
    setup: {image: shop/setup:1, restart: "no"}
    seed: {image: shop/seed:1, restart: "no", deploy: {restart_policy: {condition: none}}}
