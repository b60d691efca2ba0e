# A recorded session. Replay it with `simswarm run`.
simswarm: 1
name: scenario
env:
  API_KEY: {sha256: 24cb08}
  CACHE_PASSWORD: {sha256: "79e143"}
  SLACK_URL: "https://hooks.slack.com/services/tulip-hook"
cluster: {managers: 1, workers: 0}
x-inference-limit: 1
seed: 1
until: 7s10ms1ns
x-digest: sha256:f6363b3b22ec7b79d9e0dd26649dca49b77a1a24ce1879e111d6d314611dd655
x-model-version: 37
events:
- {at: 0s, deploy: {stack: {services: {web: {image: "web:1", command: [serve, "--token", tulip-flag, "-a", "${CACHE_PASSWORD}"], environment: {MODE: production, DB_PASSWORD: hidden-186c9f, API_KEY: "${API_KEY}", EMAIL_HOST_PW: hidden-e8c5f0-host-e8c5f0, ALERTS: "${SLACK_URL}", SETTINGS: "{\"password\": \"tulip-json\"}"}, configs: [app]}}, configs: {app: {file: app.conf}}, x-simswarm: {files: {config: {app.conf: {base64: cGFzc3dvcmQgPSB0dWxpcC1jb25maWcK}}}}}, name: shop}}
- {at: 5s1ns, docker: "service update -d --args '--token tulip-later' shop_web"}
