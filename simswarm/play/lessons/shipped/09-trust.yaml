title: "Trust: joining a swarm"
question: Which machines may join a swarm, and what may they do there?
nodes: [node1, node2, node3, stranger]
setup:
  - docker swarm init
steps:
  - text: >-
      `node1` is the only node of a new swarm. Save its worker token in a file. In the playground,
      all machines see the same files.
    node: node1
    command: docker swarm join-token -q worker > worker.token; cat worker.token
    layer: trust
    done_when:
      ran: docker swarm join-token .*worker.*> ?worker\.token
    explanation: >-
      After `SWMTKN-1`, the token has two parts, a hash of the swarm's root certificate and a
      secret.

  - text: Join `node2` with the token.
    node: node2
    command: docker swarm join --token $(cat worker.token) node1:2377
    layer: trust
    done_when:
      cluster: nodes.node2.status == 'ready' && nodes.node2.role == 'worker'
    explanation: >-
      `node2` compared the swarm's root certificate with the hash, and the manager checked the
      secret. The swarm's certificate authority (CA) then issued the worker certificate on the card
      of `node2`.

  - text: "`node2` is a member now. Predict: may it list the swarm's nodes?"
    node: node2
    command: docker node ls
    layer: trust
    done_when:
      ran: docker (node|service)
      node: node2
      status: failure
      output: not a swarm manager
    explanation: >-
      A worker only receives its own tasks. It can neither read nor change the swarm's state.

  - text: Suppose that the token has leaked. Replace it with a new one, and compare the two.
    node: node1
    command: docker swarm join-token --rotate -q worker; cat worker.token
    layer: trust
    done_when:
      ran: docker swarm join-token( -\S+)* (--rotate( -\S+)* worker|worker( -\S+)* --rotate)
      output: SWMTKN
    explanation: >-
      The secret has changed. The hash is the same, because the root certificate is the same.

  - text: A stranger has found the old token. Try to join with it.
    node: stranger
    command: docker swarm join --token $(cat worker.token) node1:2377
    layer: trust
    done_when:
      ran: docker swarm join\b
      status: failure
      output: valid join token is necessary
    explanation: >-
      The CA refuses to issue a certificate, so the stranger's card stays empty, and the stranger
      stays outside.

  - text: "`node2` joined with that same old token. Predict: is it still a member?"
    node: node1
    command: docker node ls
    layer: trust
    done_when:
      ran: docker node (ls|list)
      output: node2 +Ready
    explanation: >-
      A token is needed only to join; afterwards, a node uses its certificate. So rotating a token
      removes nobody. To expel a node, use `docker node rm --force`.

  - text: Join `node3` with the other token, and predict whether it may list the nodes.
    node: node3
    command: >-
      docker swarm join --token $(ssh node1 docker swarm join-token -q manager) node1:2377 && docker
      node ls
    layer: trust
    done_when:
      ran: docker swarm join\b
      status: any
      output: joined a swarm as a manager
      cluster: nodes.node3.role == 'manager'
    explanation: >-
      The token alone made `node3` a manager. Its card shows that it has received the CA's key and
      both tokens with the log, so it can admit any machine. Protect the manager token like a root
      password.
conclusion: >-
  A machine presents a join token, and the swarm's CA issues a certificate that contains the
  machine's role. The token authenticates both sides: its secret proves that the machine may join,
  and its hash proves that the swarm is the right one.
