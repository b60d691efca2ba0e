title: "Scaling: more and fewer replicas"
question: How does a service grow and shrink, and what happens when the swarm is full?
nodes: [node1, node2, node3, node4]
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
steps:
  - text: The swarm has three nodes; `node4` has not joined. Create a service with two replicas.
    node: node1
    command: docker service create --name web --replicas 2 nginx
    done_when:
      cluster: services.web.desired == 2 && services.web.running == 2

  - text: "Scale it to six replicas. Predict: how many tasks will each node run?"
    node: node1
    command: docker service scale web=6 && docker service ps web
    done_when:
      cluster: services.web.desired == 6 && services.web.min_per_node == 2
    explanation: >-
      Each node runs two tasks, including the manager. You changed only the desired number. The
      leader created the four missing tasks, and left the first two running.

  - text: "Scale down to three replicas. Predict: which tasks will be removed?"
    node: node1
    command: docker service scale web=3 && docker service ps web
    done_when:
      cluster: services.web.desired == 3 && services.web.running == 3
    explanation: The leader removes tasks from the nodes that have the most, so each node keeps one.

  - text: >-
      Each machine has 4 CPUs. Ask for four replicas that reserve 3 CPUs each. Predict: will Swarm
      refuse the service?
    node: node1
    command: docker service create --detach --name big --replicas 4 --reserve-cpu 3 nginx
    done_when:
      ran: --reserve-cpu[ =]3(\.0+)?($|[ ;&])
      cluster: services.big.desired == 4

  - text: Swarm accepted the service. Watch the scheduler place its four tasks.
    wait_until: the scheduled tasks run
    done_when:
      cluster: services.big.running == 3 && services.big.pending == 1

  - text: See what became of the fourth task.
    node: node1
    command: docker service ps --no-trunc big
    done_when:
      ran: docker service ps
      output: insufficient resources
      cluster: services.big.pending == 1
    explanation: >-
      Only one of these tasks fits on a node, so the fourth is pending. Swarm counts reservations,
      not the CPU time that containers really use, and it never adds a machine.

  - text: "Add a machine yourself. Predict: do you have to scale `big` again afterwards?"
    node: node4
    command: docker swarm join --token $(ssh node1 docker swarm join-token -q worker) node1:2377
    done_when:
      cluster: nodes.node4.status == 'ready'

  - text: Watch the card of `node4`.
    wait_until: the swarm has settled
    done_when:
      cluster: services.big.running == 4
    explanation: >-
      The pending task was scheduled as soon as there was a node with enough capacity. The tasks of
      `web` stay where they are.
conclusion: >-
  To scale, you change the desired number of replicas, and the leader adds or removes tasks until
  that number is reached. Swarm neither measures load nor adds nodes, so a task that fits nowhere
  stays pending.
