simswarm: 1
begin: converged
cluster: {managers: 3, workers: 2}
stack: {services: {db: {image: "redis:7"}}}
expect: [{availability: {service: db, max_downtime: 20s}}]
