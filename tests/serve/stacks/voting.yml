version: "3.8"
services:
  vote: {image: example/vote, ports: ["5000:80"], networks: [front], deploy: {replicas: 2}}
  redis: {image: "redis:alpine", networks: [front], sysctls: {net.core.somaxconn: 1024}}
  worker:
    image: example/worker
    networks: [front, back]
    deploy:
      replicas: 2
      restart_policy: {condition: on-failure, delay: 10s, max_attempts: 3, window: 2m}
  db: {image: "postgres:16", networks: [back], volumes: ["votes:/var/lib/postgresql/data"]}
  result: {image: example/result, ports: ["80"], networks: [back]}
networks: {front: {}, back: {internal: true}}
volumes: {votes: {}}
