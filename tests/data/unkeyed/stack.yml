services:
  web:
    image: web:1
    command: [serve, --token, tulip-flag, -a, "${CACHE_PASSWORD}"]
    environment:
      MODE: production
      DB_PASSWORD: tulip-written
      API_KEY: ${API_KEY}
      EMAIL_HOST_PW: tulip-host
      ALERTS: ${SLACK_URL}
      SETTINGS: '{"password": "tulip-json"}'
    configs: [app]
configs:
  app: {file: app.conf}
