title: "Raft: a leader in the minority"
question: What happens to a change that the leader accepts while it is cut off from the majority?
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q manager) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q manager) node1:2377
  - sim wait
  - docker service create --name web --replicas 0 nginx
steps:
  - text: >-
      This swarm has three managers, and `node1` is the leader. Scale `web` to one replica, and
      watch the managers' logs in the browser. Each box is an entry; select one to read it.
    node: node1
    command: docker service scale web=1
    layer: raft
    done_when:
      cluster: services.web.desired == 1 && services.web.running == 1
    explanation: >-
      The leader appended your change to its log, and sent the entry to the followers. It committed
      the entry once two of the three managers had stored it. Only then did it create a task, whose
      progress fills the later entries.

  - text: >-
      Cut `node1` off from the other managers. Predict: if you then ask it for five replicas, will
      any new task start?
    node: node1
    command: sim partition node1
    layer: raft
    done_when:
      ran: sim partition .*(node1|leader)
      cluster: raft.members_reachable == 2 && nodes.node1.leader
    explanation: "`node1` hasn't noticed anything yet, and still considers itself the leader."

  - text: Ask `node1` for five replicas.
    node: node1
    command: docker service scale web=5
    layer: raft
    done_when:
      ran: docker service (scale|update) .*5
      node: node1
      status: failure
      output: lost leader status
      cluster: raft.members_reachable < 3
    explanation: >-
      `node1` appended the entry to its log, but its messages didn't arrive. One copy out of three
      is not a majority, so the entry is not committed (its box is dashed), and no task was created.
      Your command waited until `node1` noticed that it had lost its followers, and stepped down.

  - text: "Without heartbeats, both sides start elections. Predict: will `node1` keep its term?"
    wait_until: both sides have tried
    layer: raft
    done_when:
      event: node1 to .*vote for me
      cluster: raft.leader in ['node2', 'node3']
    explanation: >-
      `node2` and `node3` are a majority, and have elected one of them. `node1` raises its own term
      with each election that it starts in vain.

  - text: "Ask the majority about `web`. Predict: one replica or five?"
    node: node2
    command: docker service ls
    layer: raft
    done_when:
      ran: docker service (ls|list)
      output: web .*/1\b
      cluster: raft.members_reachable == 2 && raft.leader != 'node1'
    explanation: >-
      The majority has never seen your entry. Its leader has committed an entry of a later term at
      the same index, so the logs now disagree.

  - text: "Heal the network. Predict: will `node1` deliver your entry at last?"
    node: node1
    command: sim heal
    layer: raft
    done_when:
      cluster: raft.members_reachable == 3

  - text: Watch the dashed entry in the log of `node1`.
    wait_until: the logs agree
    layer: raft
    done_when:
      event: "node1: .*overwritten"
    explanation: >-
      The raised term of `node1` can force a new election. But `node1` can't win it, because its
      last entry has an older term than those of the others. As a follower, it has replaced your
      entry with the leader's, so no log contains the five replicas anymore. Its card lists the
      entry as overwritten.

  - text: Your command has failed, and Swarm doesn't retry it. Run it again.
    node: node1
    command: docker service scale web=5
    layer: raft
    done_when:
      cluster: services.web.desired == 5 && services.web.running == 5
    explanation: >-
      `node1` forwarded the request to the leader. This time, the entry reached a majority.
conclusion: >-
  A leader in the minority can append entries, but can't commit them, so they have no effect. The
  majority elects a new leader, whose log overwrites them after the heal. Nothing that was confirmed
  is lost, because Swarm reports success only for a committed entry.
