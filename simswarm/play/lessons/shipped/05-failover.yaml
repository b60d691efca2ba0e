title: "Failover: when a machine fails"
question: What replaces the containers of a failed machine, and what replaces a failed leader?
nodes: [node1, node2, node3, node4]
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q manager) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q manager) node1:2377
  - ssh node4 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - sim wait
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

  - text: Watch what the managers think of `node4`.
    wait_until: the leader marks `node4` as down
    done_when:
      cluster: nodes.node4.status == 'down'
    explanation: >-
      A node sends a heartbeat about every 5 s. About 15 s after the last one, the leader gave up on
      `node4`. Its task is still believed to run, until the leader has replaced it.

  - text: "Predict: which node will replace the lost task?"
    wait_until: four tasks run again
    done_when:
      cluster: services.web.running == 4 && nodes.node4.status == 'down'
    explanation: >-
      The other nodes were tied with one task each, so any of them could get the new task. It
      started after the restart delay of 5 s. In the browser, the lane "waits for" divides the time
      since the crash: most of it was `detection`, and starting the container took less than a
      second.

  - text: "Start `node4` again. Predict: will it get its task back?"
    node: node1
    command: sim restart node4
    done_when:
      ran: sim restart .*(node4|workers|all)

  - text: Watch the card of `node4`.
    wait_until: "`node4` is ready"
    done_when:
      cluster: nodes.node4.status == 'ready' && nodes.node4.tasks == 0
    explanation: >-
      `node4` stays empty. Swarm doesn't stop a running task just to even out the load; `docker
      service update --force web` would replace all tasks and spread them again.

  - text: >-
      Now crash the leader. Raft has heartbeats of its own: the leader sends one every second, which
      resets each follower's election timer.
    node: node2
    command: sim crash node1
    layer: raft
    done_when:
      cluster: "!nodes.node1.up"
    explanation: >-
      No heartbeat resets the timers now. Until there is a new leader, the swarm can't change, but
      the containers on the other nodes keep running.

  - text: >-
      Compare the two timers, and predict which manager will be the next leader. (The button Step
      stops at every single message.)
    wait_until: a timer expires
    layer: raft
    done_when:
      event: vote for me.*travelling
    explanation: >-
      Each timer runs for a random time between 10 and 20 s. The manager whose timer expired first
      is now a candidate: it has begun a new term, voted for itself, and asks the others for their
      votes.

  - text: "The request to `node1` is lost. Predict: how will the other follower respond?"
    wait_until: the follower responds
    layer: raft
    done_when:
      event: vote granted.*travelling
    explanation: >-
      It hadn't voted in this term yet, and the candidate's log is as complete as its own. So it has
      stored its vote on disk, and grants it.

  - text: "Predict: are two votes enough, although `node1` never responds?"
    wait_until: the vote arrives
    layer: raft
    done_when:
      cluster: raft.leader in ['node2', 'node3']
    explanation: >-
      Two of three are a majority, so the candidate is now the leader. It appends an entry of the
      new term to its log, which is dashed: not committed yet.

  - text: Watch that entry travel to the follower.
    wait_until: both have committed it
    layer: raft
    done_when:
      event: commit index \d+ \(arrived
    explanation: >-
      A majority has stored the entry, so the swarm can change again. Waiting for the timer took
      seconds, but the vote only milliseconds. The lane "waits for" counts both as `election`.

  - text: "Crash `node3`, a second manager. Predict: can the last one lead the swarm alone?"
    node: node2
    command: sim crash node3
    layer: raft
    done_when:
      cluster: "!nodes.node3.up && !nodes.node1.up && nodes.node2.up"

  - text: Watch the card of `node2`.
    wait_until: "`node2` has reacted"
    layer: raft
    done_when:
      event: node2 to .*vote for me
    explanation: >-
      If `node2` was the leader, it stepped down, because no majority responded. Now it asks for
      votes, and both requests are lost. One vote out of three is not a majority, so `node2` will
      start one election after another.

  - text: Ask `node2` for the list of nodes.
    node: node2
    command: docker node ls
    layer: raft
    done_when:
      ran: docker (node|service)
      status: failure
      output: does not have a leader|deadline exceeded
      cluster: raft.members_reachable == 0
    explanation: >-
      Without a leader, a manager can't even list the nodes. Run `docker ps` on it to see that its
      containers still run.
conclusion: >-
  The leader detects a failed node by its missing heartbeats, and replaces its tasks on other nodes.
  The managers replace a failed leader by an election, which needs a majority. Three managers
  therefore tolerate one failure, and five tolerate two.
