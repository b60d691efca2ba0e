# expect: E101 7:62 YAML split the value at a comma; quote it or use one line per key
# expect: E130 8:21 YAML split the value at a comma; quote it: "random(2, workers)"
# expect: E101 8:31 YAML split the value at a comma; quote it or use one line per key
simswarm: 1
stack: ./stacks/plain.yml
events:
  - {at: 5s, docker: service update --network-add name=front,alias=shop web}
  - {at: 6s, crash: random(2, workers)}
