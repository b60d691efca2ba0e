title: Follow a task
question: What happens between `docker service create` and a running container?
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
steps:
  - text: >-
      `node1` is the manager of this swarm, and `node2` and `node3` are workers. Create a service
      with one replica.
    node: node1
    command: docker service create --name web --publish 8080:80 nginx
    done_when:
      cluster: services.web.running >= 1
    explanation: You named neither a node nor a container. You only declared what should run.

  - text: >-
      Swarm has created a task, which is the order to run one container. List the tasks of `web`.
    node: node1
    command: docker service ps web
    done_when:
      ran: docker service ps
      output: web\.1
    explanation: >-
      A task has a desired state, which the managers set, and a current state, which its node
      reports.

  - text: >-
      Seven components have handled `web.1`. Predict which took the longest, and then print the
      task's path. In the browser, a click on a task shows the same path.
    node: node1
    command: sim explain task web.1
    done_when:
      ran: sim explain task web
    explanation: >-
      On the leader, the API stores the service, the orchestrator creates the task, the allocator
      gives it an IP address, the scheduler picks a node, and the dispatcher sends the task there.
      On that node, the worker accepts the task, and the executor pulls the image and starts the
      container, which takes most of the time.

  - text: >-
      Create a service that may only run on a node with the label `disk=ssd`. No node has that
      label.
    node: node1
    command: docker service create --detach --name db --constraint node.labels.disk==ssd postgres
    done_when:
      ran: docker service (create|update) .*node\.labels\.disk ?== ?ssd
      cluster: services.db.desired >= 1
    explanation: The command succeeded, because the API only checks that the service is valid.

  - text: "Predict: will the scheduler place `db.1` anyway, fail it, or leave it pending?"
    wait_until: the task gets no further
    done_when:
      cluster: services.db.last_error.contains('no suitable node')

  - text: Print the path of `db.1`.
    node: node1
    command: sim explain task db.1
    done_when:
      ran: sim explain task db
      output: no suitable node
      cluster: services.db.pending >= 1
    explanation: >-
      The task is `pending`: the scheduler found no suitable node, so the dispatcher has nothing to
      send.

  - text: Give `node3` the missing label. Leave the service as it is.
    node: node1
    command: docker node update --label-add disk=ssd node3
    done_when:
      ran: docker node update .*--label-add[ =].?disk=ssd

  - text: "Predict: will Swarm create a new task, or go on with the pending one?"
    wait_until: "`db` runs"
    done_when:
      cluster: services.db.running >= 1

  - text: Print the path of `db.1` again.
    node: node1
    command: sim explain task db.1
    done_when:
      ran: sim explain task db
      output: running on
    explanation: The same task went on. The scheduler saw that a node had changed, and tried again.
conclusion: >-
  The leader's components don't call each other. Each one watches the swarm's stored state, takes
  the tasks that are ready for it, and stores its result. So the state in which a task is stuck
  shows you which component to ask why.
