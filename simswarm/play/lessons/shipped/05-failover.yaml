title: "Failover: when a machine fails"
question: What replaces the containers of a failed machine, and what replaces a failed leader?
nodes: [node1, node2, node3, node4]
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q manager) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q manager) node1:2377
  - ssh node4 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - sleep 5
  - docker service create --name web --replicas 4 nginx
steps:
  - text: >-
      This swarm has three managers and one worker. Each node runs one task of `web`. Find the
      leader.
    node: node1
    command: docker node ls
    done_when:
      ran: docker node (ls|list)
      output: Leader

  - text: >-
      Crash the worker `node4`, with this command or its Crash button. Predict: how long will the
      managers take to notice?
    node: node1
    command: sim crash node4
    done_when:
      cluster: "!nodes.node4.up"
    explanation: A crashed machine sends no message, so the managers still consider `node4` ready.

  - text: >-
      Watch the cluster for 25 seconds, and then list the nodes and the tasks. (The 10× button, or
      `sim speed 10`, shortens such waits.)
    node: node1
    command: sleep 25; docker node ls; docker service ps web
    done_when:
      ran: docker (node (ls|list)|service ps)
      output: Down|Shutdown
      cluster: nodes.node4.status == 'down'
    explanation: >-
      A node sends a heartbeat about every 5 s. About 15 s after the last one, which was up to 5 s
      before the crash, the leader marked `node4` as down and created a new task on another node.
      That task started after the restart delay of 5 s. The story's `gossip` lines come from a
      separate protocol, with which the nodes check each other and stop sending requests to a dead
      one.

  - text: "Start `node4` again. Predict: will it get its task back?"
    node: node1
    command: sim restart node4
    done_when:
      ran: sim restart .*(node4|workers|all)

  - text: Wait 15 seconds until `node4` is ready, and list the tasks that should be running.
    node: node1
    command: sleep 15; docker service ps --filter desired-state=running web
    done_when:
      ran: docker service ps
      cluster: nodes.node4.status == 'ready' && nodes.node4.tasks == 0
    explanation: >-
      `node4` stays empty. Swarm doesn't stop a running task just to even out the load; `docker
      service update --force web` would replace all tasks and spread them again.

  - text: >-
      Each follower has an election timer, which every heartbeat from the leader resets. Crash the
      leader, and watch the timers in the browser. Predict: which manager will be the next leader?
    node: node2
    command: sim crash node1
    done_when:
      cluster: "!nodes.node1.up"
    explanation: >-
      No heartbeat resets the timers now. Until there is a new leader, the swarm can't change, but
      the containers on the other nodes keep running.

  - text: >-
      Wait 25 seconds for the election, and ask a surviving manager. If there is no leader yet, ask
      again.
    node: node2
    command: sleep 25; docker node ls
    done_when:
      ran: docker node (ls|list)
      output: node[23] .*Leader
    explanation: >-
      Each timer runs for a random time between 10 and 20 s. The manager whose timer expires first
      asks for votes, and wins with two of the three, including its own.

  - text: >-
      Crash a second manager. Predict: can the last manager still list the nodes? The answer takes
      up to 40 seconds without any output; the 10× button, or `sim speed 10`, shortens the wait.
    node: node2
    command: sim crash node3; sleep 20; docker node ls
    done_when:
      ran: docker (node|service)
      status: failure
      output: does not have a leader|deadline exceeded
      cluster: raft.members_reachable == 0
    explanation: >-
      One manager out of three is not a majority, so it can't be the leader. Run `docker ps` on
      it to see that its containers still run, and `sim restart node1` to restore the quorum.
conclusion: >-
  The leader detects a failed node by its missing heartbeats, and replaces its tasks on other nodes.
  The managers replace a failed leader by an election, which needs a majority. Three managers
  therefore tolerate one failure, and five tolerate two.
