version: "3.8"
services:
  index:
    image: opensearchproject/opensearch:2
    environment: ["node.name=index-{{.Task.Slot}}"]
    ulimits: {memlock: {soft: -1, hard: -1}}
    volumes: [{type: tmpfs, target: /tmp, tmpfs: {size: 10000000}}]
    logging: {driver: json-file, options: {max-size: 10m}}
    deploy:
      replicas: 3
      endpoint_mode: dnsrr
      placement: {max_replicas_per_node: 1, preferences: [{spread: node.labels.zone}]}
  backup:
    image: alpine:3.20
    init: true
    command: sh -c "while true; do echo backup; sleep 1h; done"
