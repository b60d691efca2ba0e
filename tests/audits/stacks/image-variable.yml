# Expected, with APP_IMAGE unset: data-left-behind for app and exit code 1, as with any unknown image.
services:
  app:
    image: ${APP_IMAGE}
    ports: ["80:80"]
    volumes: ["uploads:/srv/uploads"]
volumes: {uploads: {}}
