# expect: W219 6:51 add to the scenario: images: {"shop/web:1": {job: 5s}}
simswarm: 1
cluster: {managers: 1}
stack:
  services:
    migrate: {image: "shop/web:1", deploy: {mode: replicated-job}}
