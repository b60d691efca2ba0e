title: "Life cycle: when a container exits"
question: Who starts a container, and what happens when it exits?
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
steps:
  - text: >-
      Create a service on the manager. The constraint puts its task on `node2`, where you can find
      it.
    node: node1
    command: docker service create --name web --constraint node.hostname==node2 nginx
    done_when:
      cluster: services.web.running >= 1 && tasks['web.1'].node == 'node2'

  - text: You have typed nothing on `node2` so far. List its containers.
    node: node2
    command: docker ps
    done_when:
      ran: docker (ps|container (ls|list|ps))
      output: web\.1
    explanation: >-
      The leader assigned a task to `node2`, and the agent on `node2` started a container for it.
      The container's name consists of the service, the replica's slot and the task's ID.

  - text: "Kill the container. Predict: will Swarm start this container again, or create another?"
    node: node2
    command: docker kill $(docker ps -q --filter name=web)
    done_when:
      ran: docker (container )?(kill|rm)
      cluster: services.web.killed >= 1

  - text: Watch the card of `node2`.
    wait_until: "`web` runs again"
    done_when:
      cluster: services.web.failed >= 1 && services.web.running >= 1
    explanation: The replacement waited for the restart delay of 5 s.

  - text: List the tasks of `web`.
    node: node1
    command: docker service ps web
    done_when:
      ran: docker service ps
      output: (?s)Running +Running.*Shutdown
    explanation: >-
      Slot 1 now has two tasks with different IDs. A task runs only once: the old task has failed
      permanently, and a new task with a new container has replaced it.

  - text: >-
      The restart policy decides whether a task is replaced. Create a service with the policy
      `none`.
    node: node1
    command: >-
      docker service create --name once --restart-condition none --constraint node.hostname==node2
      nginx
    done_when:
      ran: --restart-condition[ =].?none
      cluster: services.once.running >= 1

  - text: "Kill its container too. Predict: will a new task take its slot?"
    node: node2
    command: docker kill $(docker ps -q --filter name=once)
    done_when:
      ran: docker (container )?(kill|rm)
      cluster: services.once.killed >= 1

  - text: "`node2` reports the exit to the leader. Watch for a replacement on its card."
    wait_until: the leader has recorded the failure
    done_when:
      cluster: services.once.failed >= 1 && services.once.tasks == 0
    explanation: >-
      For `web`, the leader created the next task at this point. For `once`, it creates none.

  - text: Compare the two services.
    node: node1
    command: docker service ls
    done_when:
      ran: docker service (ls|list)
      output: once +replicated +0/1
    explanation: >-
      `once` stays at `0/1`: one replica is desired, but its policy forbids a replacement.
conclusion: >-
  You declare a service, the leader creates a task for each replica, and a node's agent runs the
  task's container. When the container exits, its task ends, and the restart policy (`any`,
  `on-failure` or `none`) determines whether a new task takes its slot.
