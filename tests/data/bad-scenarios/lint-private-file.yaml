# expect: W214 5:62
simswarm: 1
cluster: {managers: 1}
until: 5s
stack: {services: {web: {image: "a:1"}}, configs: {c: {file: ../docker-said.jsonl}}}
