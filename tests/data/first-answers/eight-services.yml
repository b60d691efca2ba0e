# Six applications share two databases.
version: "3.9"
services:
  app0: {image: "app0:1", ports: ["8000:80"], environment: {DB_HOST: db0}, deploy: {replicas: 2}}
  app1: {image: "app1:1", ports: ["8010:80"], environment: {DB_HOST: db1}, deploy: {replicas: 2}}
  app2: {image: "app2:1", ports: ["8020:80"], environment: {DB_HOST: db0}, deploy: {replicas: 2}}
  app3: {image: "app3:1", ports: ["8030:80"], environment: {DB_HOST: db1}, deploy: {replicas: 2}}
  app4: {image: "app4:1", ports: ["8040:80"], environment: {DB_HOST: db0}, deploy: {replicas: 2}}
  app5: {image: "app5:1", ports: ["8050:80"], environment: {DB_HOST: db1}, deploy: {replicas: 2}}
  db0: {image: "postgres:16", volumes: ["data0:/var/lib/postgresql/data"]}
  db1: {image: "postgres:16", volumes: ["data1:/var/lib/postgresql/data"]}
volumes: {data0: {}, data1: {}}
