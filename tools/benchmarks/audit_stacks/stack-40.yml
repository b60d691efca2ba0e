# 40 services, for measuring the cost of an audit (../audit.py).
version: "3.9"
services:
  proxy:
    image: traefik:3
    ports: ["80:80"]
    deploy: {replicas: 2, placement: {constraints: [node.role == manager]}}
  cache:
    image: redis:7
  grafana:
    image: grafana/grafana:11
    ports: ["3000:3000"]
    volumes: ["grafana:/var/lib/grafana"]
  logs:
    image: example/log-shipper:1
    deploy: {mode: global}
  shop-web:
    image: example/shop-web:1
    environment: {API_URL: "http://shop-api:8080"}
    deploy: {replicas: 2, labels: {traefik.enable: "true"}}
  shop-api:
    image: example/shop-api:1
    environment: {DB_HOST: shop-db}
    healthcheck: {test: [CMD, /health], interval: 5s}
    deploy: {replicas: 2}
  shop-db:
    image: postgres:16
    volumes: ["shop:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.labels.shop == true]}}
  shop-worker:
    image: example/shop-worker:1
    environment: {DB_HOST: shop-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: on-failure}}
  billing-web:
    image: example/billing-web:1
    environment: {API_URL: "http://billing-api:8080"}
    healthcheck: {test: [CMD, /health], interval: 5s}
    deploy: {replicas: 3, labels: {traefik.enable: "true"}}
  billing-api:
    image: example/billing-api:1
    environment: {DB_HOST: billing-db}
    deploy: {replicas: 2, update_config: {order: start-first}}
  billing-db:
    image: postgres:16
    volumes: ["billing:/var/lib/postgresql/data"]
  billing-worker:
    image: example/billing-worker:1
    environment: {DB_HOST: billing-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: any}}
  search-web:
    image: example/search-web:1
    environment: {API_URL: "http://search-api:8080"}
    deploy: {replicas: 2, labels: {traefik.enable: "true"}}
  search-api:
    image: example/search-api:1
    environment: {DB_HOST: search-db}
    deploy: {replicas: 1}
  search-db:
    image: postgres:16
    volumes: ["search:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.labels.search == true]}}
  search-worker:
    image: example/search-worker:1
    environment: {DB_HOST: search-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: on-failure}}
  accounts-web:
    image: example/accounts-web:1
    environment: {API_URL: "http://accounts-api:8080"}
    healthcheck: {test: [CMD, /health], interval: 5s}
    deploy: {replicas: 3, labels: {traefik.enable: "true"}}
  accounts-api:
    image: example/accounts-api:1
    environment: {DB_HOST: accounts-db}
    healthcheck: {test: [CMD, /health], interval: 5s}
    deploy: {replicas: 2}
  accounts-db:
    image: postgres:16
    volumes: ["accounts:/var/lib/postgresql/data"]
  accounts-worker:
    image: example/accounts-worker:1
    environment: {DB_HOST: accounts-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: any}}
  mail-web:
    image: example/mail-web:1
    environment: {API_URL: "http://mail-api:8080"}
    deploy: {replicas: 2, labels: {traefik.enable: "true"}}
  mail-api:
    image: example/mail-api:1
    environment: {DB_HOST: mail-db}
    deploy: {replicas: 2, update_config: {order: start-first}}
  mail-db:
    image: postgres:16
    volumes: ["mail:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.labels.mail == true]}}
  mail-worker:
    image: example/mail-worker:1
    environment: {DB_HOST: mail-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: on-failure}}
  stock-web:
    image: example/stock-web:1
    environment: {API_URL: "http://stock-api:8080"}
    healthcheck: {test: [CMD, /health], interval: 5s}
    deploy: {replicas: 3, labels: {traefik.enable: "true"}}
  stock-api:
    image: example/stock-api:1
    environment: {DB_HOST: stock-db}
    deploy: {replicas: 2}
  stock-db:
    image: postgres:16
    volumes: ["stock:/var/lib/postgresql/data"]
  stock-worker:
    image: example/stock-worker:1
    environment: {DB_HOST: stock-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: any}}
  reviews-web:
    image: example/reviews-web:1
    environment: {API_URL: "http://reviews-api:8080"}
    deploy: {replicas: 2, labels: {traefik.enable: "true"}}
  reviews-api:
    image: example/reviews-api:1
    environment: {DB_HOST: reviews-db}
    healthcheck: {test: [CMD, /health], interval: 5s}
    deploy: {replicas: 1}
  reviews-db:
    image: postgres:16
    volumes: ["reviews:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.labels.reviews == true]}}
  reviews-worker:
    image: example/reviews-worker:1
    environment: {DB_HOST: reviews-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: on-failure}}
  support-web:
    image: example/support-web:1
    environment: {API_URL: "http://support-api:8080"}
    healthcheck: {test: [CMD, /health], interval: 5s}
    deploy: {replicas: 3, labels: {traefik.enable: "true"}}
  support-api:
    image: example/support-api:1
    environment: {DB_HOST: support-db}
    deploy: {replicas: 2, update_config: {order: start-first}}
  support-db:
    image: postgres:16
    volumes: ["support:/var/lib/postgresql/data"]
  support-worker:
    image: example/support-worker:1
    environment: {DB_HOST: support-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: any}}
  reports-web:
    image: example/reports-web:1
    environment: {API_URL: "http://reports-api:8080"}
    deploy: {replicas: 2, labels: {traefik.enable: "true"}}
  reports-api:
    image: example/reports-api:1
    environment: {DB_HOST: reports-db}
    deploy: {replicas: 2}
  reports-db:
    image: postgres:16
    volumes: ["reports:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.labels.reports == true]}}
  reports-worker:
    image: example/reports-worker:1
    environment: {DB_HOST: reports-db, REDIS_HOST: cache}
    deploy: {restart_policy: {condition: on-failure}}
volumes:
  grafana: {}
  shop: {}
  billing: {}
  search: {}
  accounts: {}
  mail: {}
  stock: {}
  reviews: {}
  support: {}
  reports: {}
