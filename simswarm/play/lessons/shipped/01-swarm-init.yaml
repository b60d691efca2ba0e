title: What swarm init creates
question: One command turns a machine into a swarm. What does that command create?
steps:
  - text: These three machines run Docker, but they are in no swarm. Create a swarm on `node1`.
    node: node1
    command: docker swarm init
    layer: trust
    done_when:
      cluster: nodes.node1.role == 'manager'
    explanation: >-
      `node1` is now a manager, and the leader of a swarm of one node. Its card shows what it has
      created: a certificate of its own, the key of a certificate authority, and two join tokens.

  - text: Print the root certificate of the swarm's certificate authority (CA).
    node: node1
    command: docker swarm ca
    layer: trust
    done_when:
      ran: docker swarm ca
      output: BEGIN CERTIFICATE
    explanation: >-
      The root certificate is public, and every node gets a copy. Its private key stays on the
      managers, which use the key to sign a certificate for each node.

  - text: >-
      `node1` has a certificate of its own. Find the node's ID, and the certificate's issuer under
      `TLS Info`.
    node: node1
    command: docker node inspect --pretty self
    layer: trust
    done_when:
      ran: docker node inspect
      output: Issuer
    explanation: >-
      `TrustRoot` is the root certificate that you just printed. A node's own certificate contains
      the node's ID and role, and secures its connections to other nodes (mutual TLS).

  - text: >-
      For how long is that certificate valid? Look under `CA Configuration` in the swarm's settings,
      and find the settings of `Raft` too.
    node: node1
    command: docker info
    layer: trust
    done_when:
      ran: docker (system )?info
      output: Expiry Duration
    explanation: >-
      A node's certificate is valid for three months, and the node renews it automatically. Raft is
      the protocol with which managers replicate their log. The leader sends a heartbeat every tick
      (one second), and a manager that receives none for 10 to 20 ticks starts an election. Every
      10,000 entries, a snapshot replaces the older part of the log.

  - text: Print the join tokens for workers and for managers. Which part do they share?
    node: node1
    command: docker swarm join-token -q worker; docker swarm join-token -q manager
    layer: trust
    done_when:
      ran: docker swarm join-token .*(worker|manager)
      output: SWMTKN
    explanation: >-
      The long part that they share is a hash of the root certificate, with which a new machine
      recognizes the right swarm. The last part is a secret, and determines the machine's role.

  - text: >-
      Use the worker token to add `node2` to the swarm. Predict: which of the things on the card of
      `node1` will it get?
    node: node2
    command: docker swarm join --token $(ssh node1 docker swarm join-token -q worker) node1:2377
    layer: trust
    done_when:
      cluster: nodes.node2.status == 'ready' && nodes.node2.role == 'worker'
    explanation: >-
      Only a certificate. `node2` presented the token, and the CA signed a certificate for it. From
      now on, `node2` identifies itself with that certificate, and no longer needs the token.

  - text: >-
      Managers keep the swarm's state, including the CA's private key, in the Raft log. The log is
      encrypted on disk, but by default its key is on the same disk. Turn on autolock, and save the
      unlock key in a file.
    node: node1
    command: docker swarm update --autolock=true && docker swarm unlock-key -q > unlock.key
    layer: trust
    done_when:
      ran: docker swarm unlock-key .*> ?unlock\.key
    explanation: >-
      The log's key is now itself encrypted, with the unlock key. On a real swarm, you would keep
      the unlock key in a password manager, and not on the manager's disk.

  - text: "Predict: can the manager still list its nodes after Docker restarts? Then try it."
    node: node1
    command: systemctl restart docker; docker node ls
    layer: trust
    done_when:
      ran: docker
      status: failure
      output: needs to be unlocked
    explanation: >-
      Without the unlock key, the manager can't read its own log, so no node can sign certificates
      now. A thief who has stolen the disk couldn't read the log either.

  - text: Unlock the manager with the key that you saved.
    node: node1
    command: docker swarm unlock < unlock.key
    layer: trust
    done_when:
      ran: docker swarm unlock($|[ ;<&])
      cluster: raft.leader == 'node1'
conclusion: >-
  `docker swarm init` creates a root CA, a certificate for the first manager, a join token for each
  role, and an encrypted Raft log. Autolock protects the log of a stolen disk, but somebody must
  then unlock every manager that restarts.
