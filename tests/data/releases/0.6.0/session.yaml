# A recorded session. Replay it with `simswarm run`.
simswarm: 1
name: session
cluster:
  names: [node1, node2, node3]
  formed: false
  gossip: true
  requests: true
  digests: true
x-inference-limit: 0
seed: 1
until: 8s167ms346us76ns
x-digest: sha256:d9c7dd8f8f9546fc4860104c9608f3d95606183c896b77f8c1b6acf848e6b86b
x-model-version: 39
events:
- {at: 1ns, docker: "--host node1 swarm init"}
- {at: 136ms346us76ns, docker: "--host node1 service create --name web --replicas 2 nginx"}
