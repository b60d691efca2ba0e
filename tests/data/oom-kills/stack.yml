# Services that need more or less memory than they may use. `python -m tools.oom_kills` records what a real
# swarm does with them. `dd` fills one buffer of the size `bs`, again and again.
version: "3.8"
services:
  above-its-limit:
    image: hog:64m
    command: dd if=/dev/zero of=/dev/null bs=64M
    deploy: {restart_policy: {condition: none}, resources: {limits: {memory: 24M}}}
  below-its-limit:
    image: hog:8m
    command: dd if=/dev/zero of=/dev/null bs=8M
    deploy: {restart_policy: {condition: none}, resources: {limits: {memory: 24M, cpus: "0.05"}}}
  above-its-reservation:
    image: hog:64m
    command: dd if=/dev/zero of=/dev/null bs=64M
    deploy: {restart_policy: {condition: none}, resources: {limits: {cpus: "0.05"}, reservations: {memory: 24M}}}
  restarted-twice:
    image: hog:64m
    command: dd if=/dev/zero of=/dev/null bs=64M
    deploy: {restart_policy: {condition: on-failure, delay: 1s, max_attempts: 2}, resources: {limits: {memory: 24M}}}
