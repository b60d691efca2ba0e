title: "Gossip: finding a dead node"
question: How do nodes find out that another node is dead?
nodes: [node1, node2, node3, node4]
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node4 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - docker service create --name web --replicas 4 --publish 8080:80 nginx
steps:
  - text: >-
      Once per second, each node probes one of the others with a ping. Break only the link between
      `node2` and `node3`. Predict: will they consider each other dead?
    node: node1
    command: "sim event '{link: {from: node2, to: node3, loss: 100%}}'"
    layer: gossip
    done_when:
      ran: "sim event .*link.*loss: 100%"
      output: link node[23] to node[23]

  - text: Watch the pings. Sooner or later, one needs the broken link.
    wait_until: a ping has timed out
    layer: gossip
    done_when:
      event: ping node[23] for me
    explanation: >-
      Its ping got no ack within half a second. Before it suspects anyone, it asks other nodes to
      ping for it.

  - text: Follow this indirect ping. The button Step stops at each of its messages.
    wait_until: the indirect ping has ended
    layer: gossip
    done_when:
      event: ack from node[23] \(arrived
    explanation: The helper's links work, so it has passed on the ack, and nobody is suspected.

  - text: Repair the link, and pause the Docker daemon of `node4`.
    node: node1
    command: sim heal; sim pause node4
    layer: gossip
    done_when:
      ran: sim pause .*node4
      cluster: "!nodes.node4.up"

  - text: "Predict: will the others declare it dead after one failed probe?"
    wait_until: a probe of `node4` fails
    layer: gossip
    done_when:
      event: sees node4 as suspect
    explanation: >-
      A node whose ping gets no ack, not even through others, only suspects `node4`, and gossips
      that suspicion. A suspect has at least 4 s to object.

  - text: Let `node4` continue before that time is over.
    node: node1
    command: sim resume node4
    layer: gossip
    done_when:
      ran: sim resume
      cluster: nodes.node4.up

  - text: Watch the card that suspects `node4`.
    wait_until: "`node4` has objected"
    layer: gossip
    done_when:
      event: sees node4 as alive
    explanation: "`node4` learned of the suspicion, and announced that it is alive."

  - text: "Now crash `node4`. Predict: how long will the others take to declare it dead?"
    node: node1
    command: sim crash node4
    layer: gossip
    done_when:
      ran: sim crash .*node4
      cluster: "!nodes.node4.up"

  - text: Watch the suspicion spread.
    wait_until: all consider `node4` dead
    layer: gossip
    done_when:
      cluster: >-
        nodes.node1.gossip_members == 3 && nodes.node2.gossip_members == 3 &&
        nodes.node3.gossip_members == 3
    explanation: >-
      It takes about 6 s. After about 2 s, a probe has failed, and `node4` is a suspect. This time
      it can't object, so the suspicion expires 4 s later, and gossip spreads the news.

  - text: The card of `node4` says that the managers still consider it ready.
    wait_until: the manager marks `node4` as down
    done_when:
      cluster: nodes.node4.status == 'down'
    explanation: >-
      That status doesn't come from gossip. The manager waits for each node's heartbeats, and gives
      up about 15 s after the last one. Only then does it replace the node's tasks.

  - text: Start `node4` again.
    node: node1
    command: sim restart node4
    layer: gossip
    done_when:
      ran: sim restart .*(node4|workers|all)

  - text: Watch it return.
    wait_until: all consider `node4` alive
    layer: gossip
    done_when:
      cluster: >-
        nodes.node1.gossip_members == 4 && nodes.node2.gossip_members == 4 &&
        nodes.node3.gossip_members == 4 && nodes.node4.gossip_members == 4
    explanation: It has joined the gossip group again, and the news has reached every node.

  - text: >-
      Crash `node1`, the only manager, which also runs a task of `web`. Predict: can the workers
      notice that on their own, or will one of four requests keep going to it?
    node: node2
    command: sim crash node1
    layer: gossip
    done_when:
      cluster: "!nodes.node1.up"

  - text: Watch the workers' cards.
    wait_until: the workers' views have settled
    layer: gossip
    done_when:
      cluster: >-
        nodes.node2.gossip_members == 3 && nodes.node3.gossip_members == 3 &&
        nodes.node4.gossip_members == 3
    explanation: They have declared `node1` dead in the same way. Gossip needs no leader.

  - text: Send four requests, and see who responds.
    node: node2
    command: for i in 1 2 3 4; do curl -s node2:8080; done
    layer: requests
    done_when:
      ran: curl .*:8080\b
      output: Hello from web
    explanation: >-
      A node stops routing to every node that it considers dead, so all requests went to the
      surviving tasks. But without a manager, nobody replaces what was lost.
conclusion: >-
  Nodes ping each other, ask others for help before they suspect a node, and give a suspect time to
  object. This protocol, SWIM, takes a dead node out of the routing mesh within seconds. Replacing
  its tasks is the job of the managers, which have their own, slower detector.
