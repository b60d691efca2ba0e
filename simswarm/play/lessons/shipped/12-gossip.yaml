title: "Gossip: finding a dead node"
question: How do nodes find out that another node is dead, without asking a manager?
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
      `node2` and `node3`, for 10 seconds. Predict: will they consider each other dead?
    node: node1
    command: "sim event '{link: {from: node2, to: node3, loss: 100%}, for: 10s}'; sleep 10"
    layer: gossip
    done_when:
      ran: "sim event .*link.*loss: 100%.*for:"
      output: link node[23] to node[23]
    explanation: >-
      Neither even suspects the other. When a ping gets no answer within half a second, the node
      asks others to ping for it, and their links work.

  - text: >-
      Freeze `node4` for 4 seconds, as an overload might, and watch the cards in the browser.
      Predict: will the others declare it dead?
    node: node1
    command: "sim event '{pause: node4, for: 4s}'; sleep 5"
    layer: gossip
    done_when:
      ran: "sim event .*pause: node4, for: [34]s"
    explanation: >-
      A node whose ping gets no answer, not even through others, only suspects `node4`, and gossips
      that suspicion. A suspect has at least 4 s to object, so `node4` wakes up in time to announce
      that it is alive. (If you saw no suspicion, nobody happened to ping it; try again.)

  - text: >-
      Now crash `node4`, and watch again. Predict: how long will the others take to declare it dead?
    node: node1
    command: sim crash node4; sleep 10
    layer: gossip
    done_when:
      ran: sim crash .*node4
      cluster: "!nodes.node4.up && nodes.node1.gossip_members == 3"
    explanation: >-
      It takes about 6 s. After about 2 s, a ping has failed, and `node4` is a suspect. This time
      it can't object, so the suspicion expires 4 s later, and gossip spreads the news.

  - text: Wait 10 seconds, and ask the manager what it thinks of `node4`.
    node: node1
    command: sleep 10; docker node ls
    layer: gossip
    done_when:
      ran: docker node (ls|list)
      output: node4 +Down
    explanation: >-
      `Down` doesn't come from gossip. The manager waits for each node's heartbeats, and gives up
      about 15 s after the last one. Only then does it replace the node's tasks.

  - text: Start `node4` again, and watch it return.
    node: node1
    command: sim restart node4; sleep 10
    layer: gossip
    done_when:
      ran: sim restart .*(node4|workers|all)
      cluster: nodes.node2.gossip_members == 4
    explanation: It has joined the gossip group again, and the news has reached every node.

  - text: "Crash `node1`, the only manager. Predict: can the workers notice that on their own?"
    node: node2
    command: sim crash node1; sleep 10
    layer: gossip
    done_when:
      ran: sim crash .*(node1|leader|managers)
      cluster: "!nodes.node1.up && nodes.node2.gossip_members == 3"
    explanation: They have declared `node1` dead in the same way. Gossip needs no leader.

  - text: "`node1` ran a task of `web`. Predict: will one of four requests go to it, and fail?"
    node: node2
    command: for i in 1 2 3 4; do curl -s node2:8080; done
    done_when:
      ran: curl .*:8080\b
      output: Hello from web
    explanation: >-
      A node forgets the tasks of every node that it considers dead, so all requests went to the
      surviving tasks. But without a manager, nobody replaces what was lost.
conclusion: >-
  Nodes ping each other, ask others for help before they suspect a node, and give a suspect time to
  object. This protocol, SWIM, takes a dead node out of the routing mesh within seconds. Replacing
  its tasks is the job of the managers, which have their own, slower detector.
