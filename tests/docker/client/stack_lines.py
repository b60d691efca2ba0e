"""Generates `docker stack` command lines over a few different stack files."""

from __future__ import annotations

from random import Random

STACKS = {
    "shop.yml": b"""version: "3.8"
services:
  web:
    image: shop/web:1
    environment: {LEVEL: info}
    ports: ["80"]
    networks: [front]
    secrets: [pw]
    deploy: {replicas: 2, update_config: {parallelism: 2, delay: 5s}}
  db:
    image: db:1
    networks: {front: {aliases: [data]}}
    volumes: ["data:/var/lib/db"]
    deploy: {placement: {constraints: [node.role == manager]}}
networks: {front: {attachable: true}}
volumes: {data: {}}
secrets: {pw: {file: ./data}}
""",
    "less.yml": b"""version: "3.8"
services:
  web:
    image: shop/web:2
    configs: [{source: conf, target: /etc/conf, mode: 0440}]
    command: ["run", "--fast"]
    deploy: {replicas: 0, endpoint_mode: dnsrr, labels: {tier: web}}
configs: {conf: {file: ./data}}
""",
    "wrong.yml": b"""version: "3.8"
services:
  web: {image: shop/web:1, networks: [nosuch]}
""",
    "typo.yml": b"""version: "3.8"
services:
  web: {image: shop/web:1, replica: 2}
""",
}


def _line(random: Random, name: str) -> str:
    stack = random.choice(("shop", "shop", "shop", "x"))
    match name:
        case "deploy":
            file = random.choice(("shop.yml", "shop.yml", "less.yml", "less.yml", "wrong.yml"))
            if random.random() < 0.1:
                file = random.choice(("typo.yml", "nosuch.yml"))
            prune = random.choice(("", "", "--prune "))
            return f"stack deploy --resolve-image never {prune}-c {file} {stack}"
        case "ls":
            return "stack ls " + random.choice(("", "--format {{.Name}}={{.Services}}"))
        case "services":
            return f"stack services --format {random.choice(('{{.Name}}', '{{.Image}}'))} {stack}"
    return f"stack rm {stack}"


def drawn_stack_lines(seed: int | str) -> tuple[str, ...]:
    """Draw four command lines; the first one deploys a stack."""
    random = Random(f"docker stack {seed}")
    others = ["deploy", "deploy", "deploy", "ls", "services", "rm"]
    return tuple(_line(random, name) for name in ("deploy", *random.choices(others, k=3)))
