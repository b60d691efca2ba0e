# tools exits at once, and web opens no port.
version: "3.8"
services:
  tools: {image: "alpine:3.20"}
  web: {image: "shop/web:1", command: sleep infinity, ports: ["80:8080"], deploy: {replicas: 2}}
