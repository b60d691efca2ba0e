simswarm: 1
name: first-swarm
title: Five machines form a swarm, and one presents another swarm's token
question: How do machines form a swarm, and which machines may join?
cluster: {managers: 3, workers: 3, formed: false}
events:
  - {at: 1s, id: init, docker: --host m1 swarm init}
  - {after: init + 1s, docker: --host m2 swarm join --token $(docker swarm join-token -q manager) m1:2377}
  - {after: init + 2s, docker: --host m3 swarm join --token $(docker swarm join-token -q manager) m1:2377}
  - {after: init + 3s, docker: --host w1 swarm join --token $(docker swarm join-token -q worker) m1:2377}
  - {after: init + 4s, id: whole, docker: --host w2 swarm join --token $(docker swarm join-token -q worker) m2:2377}
  - {after: whole + 1s, docker: service create --name web --replicas 10 nginx}
  - id: stranger
    may_fail: true
    after: whole + 5s
    docker: --host w3 swarm join --token SWMTKN-1-0ljzq0tncai9ihxy6y8mmpgcytgp4el8hv1w1in1jeizdlh6jr-e2guym4d10cdaxqafqxgmmv0w m1:2377
expect:
  - {name: five nodes work, converged: {after: whole, within: 30s}}
  - {name: a stranger stays outside, never: nodes.w3.status == 'ready'}
  - {name: three managers, at_end: raft.members == 3}
look_for: >-
  The first machine creates the root certificate and two join tokens (`simswarm trace last --kind call` shows
  docker's output). Every other machine presents a token and receives its own certificate, and only then can
  it vote or run tasks. A token also identifies the root certificate, so w3, whose token is from another
  swarm, doesn't even request a certificate: it can't be tricked into joining the wrong swarm.
