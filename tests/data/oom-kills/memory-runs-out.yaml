# A container above its limit is killed again and again. When `small` arrives on a node that is too small for both,
# the kernel kills `big`, in spite of its reservation (moby/moby#29941).
simswarm: 1
cluster: {managers: 1, workers: 1, node: {memory: 2g}}
images: {"tight:1": {memory: 64m}, "big:1": {memory: 1400m}, "small:1": {memory: 900m}}
events:
  - {at: 1s, docker: "service create --name tight --constraint node.role==manager --limit-memory 32m tight:1", may_fail: true}
  - {at: 1s, docker: "service create --name big --constraint node.role==worker --reserve-memory 1500m big:1", may_fail: true}
  - {id: more, at: 20s, docker: "service create --name small --constraint node.role==worker small:1"}
until: 60s
expect:
  - {at_end: "services.tight.failed > 1 && services.tight.last_error == 'task: non-zero exit (137)'"}
  - {always: services.big.failed == 0, during: 10s..more}
  - {at_end: "services.big.last_error == 'task: non-zero exit (137)' && services.small.failed == 0"}
