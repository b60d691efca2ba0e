# The other files here are what simswarm 0.4.0 stored for this scenario, with plain fingerprints.
simswarm: 1
cluster: {managers: 1, workers: 0}
env:
  API_KEY: tulip-variable
  CACHE_PASSWORD: tulip-cache
  SLACK_URL: https://hooks.slack.com/services/tulip-hook
events: [{at: 0s, deploy: {shop: stack.yml}}]
until: 5s
