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
x-digest: sha256:00e7bc47446a2909ae6a30e90919db27642d5da29ed863277b4550c00847c1fe
x-model-version: 35
events:
- {at: 1ns, docker: "--host node1 swarm init"}
- {at: 136ms346us76ns, docker: "--host node1 service create --name web --replicas 2 nginx"}
