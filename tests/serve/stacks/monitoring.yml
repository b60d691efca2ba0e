version: "3.8"
services:
  prometheus:
    image: prom/prometheus:v2.53.0
    command: [--config.file=/etc/prometheus.yml]
    configs: [{source: settings, target: /etc/prometheus.yml}]
    networks: [metrics]
    deploy:
      placement: {constraints: [node.role == manager, node.platform.os == linux]}
      resources: {limits: {memory: 2G}, reservations: {cpus: "0.5", memory: 512M}}
  exporter:
    image: prom/node-exporter
    command: ["--collector.filesystem.mount-points-exclude=^/(sys|proc)($$|/)"]
    hostname: "{{.Node.Hostname}}"
    volumes: ["/proc:/host/proc:ro"]
    networks: [metrics]
    deploy: {mode: global}
  grafana:
    image: grafana/grafana:11.1.0
    ports: ["3000:3000"]
    networks: [metrics]
networks: {metrics: {attachable: true}}
configs: {settings: {file: ./content.txt}}
