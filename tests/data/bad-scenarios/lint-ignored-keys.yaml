# expect: W209 ignored-keys.yml:4:5 docker does use 'restart' where there is no deploy.restart_policy
# expect: W209 ignored-keys.yml:5:5
# expect: W209 ignored-keys.yml:6:5 Swarm has no startup order: each service must wait for its dependencies
# expect: W209 ignored-keys.yml:8:5 use volumes: {type: tmpfs, target: /tmp}
simswarm: 1
stack: ./stacks/ignored-keys.yml
