# All services of the swarm, under their full names. To rehearse a deploy, use your own stack files.
# x-spec has what the other keys can't express, in the words of the Engine API; it replaces them.
x-copy: true
services:
  shop_web:
    image: "web:1@sha256:cfd016e9cbab7f26cdf8ea2384e2f980235922ac1fdd452bdbd96561b6bb120e"
    command: [serve, "--token", tulip-flag, "-a", tulip-cache]
    environment:
      ALERTS: hidden-1444ae-host-dd3619
      API_KEY: hidden-24cb08
      DB_PASSWORD: hidden-186c9f
      EMAIL_HOST_PW: hidden-e8c5f0-host-e8c5f0
      MODE: hidden-ab8e18
      SETTINGS: hidden-12e35b
    labels: {com.docker.stack.namespace: shop}
    networks: {shop_default: {aliases: [web]}}
    configs: [{source: shop_app, target: app, uid: "0", gid: "0", mode: 292}]
    deploy:
      mode: replicated
      replicas: 1
      labels: {com.docker.stack.image: "web:1", com.docker.stack.namespace: shop}
networks: {shop_default: {driver: overlay, labels: {com.docker.stack.namespace: shop}}}
configs: {shop_app: {file: configs/shop_app, labels: {com.docker.stack.namespace: shop}}}
