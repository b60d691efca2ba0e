title: "Placement: choosing a node"
question: Which machine runs a container, and how can you influence that choice?
nodes: [node1, node2, node3, node4]
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node4 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - for node in node1 node2 node3; do docker node update --label-add zone=a $node; done
  - docker node update --label-add zone=b node4
steps:
  - text: "The swarm has one manager and three workers. Predict: where will four replicas run?"
    node: node1
    command: docker service create --name web --replicas 4 nginx && docker service ps web
    done_when:
      cluster: services.web.desired == 4 && services.web.min_per_node == 1
    explanation: >-
      The scheduler picks the node with the fewest tasks of the service, so each node gets one.
      Managers run tasks too.

  - text: A constraint excludes nodes. Keep `web` off the manager.
    node: node1
    command: docker service update --constraint-add node.role==worker web && docker service ps web
    done_when:
      ran: docker service update .*--constraint-add
      cluster: nodes.node1.tasks == 0 && services.web.running == 4
    explanation: The task on `node1` violated the new constraint, and was replaced on a worker.

  - text: The nodes have a label that names their zone. List the labels.
    node: node1
    command: >-
      docker node inspect --format '{{.Description.Hostname}} {{.Spec.Labels.zone}}' node1 node2
      node3 node4
    done_when:
      ran: docker node inspect
      output: (?m)node4 b$|zone
    explanation: Three nodes are in zone `a`. Only `node4` is in zone `b`.

  - text: >-
      A preference spreads tasks evenly over the values of a label. Predict: how many of six
      replicas will `node4` run?
    node: node1
    command: >-
      docker service create --name api --replicas 6 --placement-pref spread=node.labels.zone nginx
      && docker service ps api
    done_when:
      ran: --placement-pref(-add)?[ =].?spread=node\.labels\.zone
      cluster: services.api.running == 6 && services.api.max_per_node == 3
    explanation: >-
      Each zone gets three tasks, so `node4` alone runs three. If a whole zone fails, half of the
      replicas keep running.

  - text: "Drain `node4`, as you would for maintenance. Predict: will its tasks wait for zone `b`?"
    node: node1
    command: docker node update --availability drain node4
    done_when:
      cluster: nodes.node4.availability == 'drain'

  - text: Watch the tasks of `api`.
    wait_until: the swarm has settled
    done_when:
      cluster: services.api.running >= 6 && nodes.node4.tasks == 0
    explanation: All six run in zone `a`. A preference never keeps a task from running.

  - text: Now require zone `b` with a constraint.
    node: node1
    command: docker service create --detach --name db --constraint node.labels.zone==b postgres
    done_when:
      ran: node\.labels\.zone ?== ?b
      cluster: services.db.desired >= 1

  - text: "The task waits for the scheduler. Predict: why will each node be rejected?"
    wait_until: the scheduler has checked every node
    done_when:
      cluster: services.db.last_error.contains('no suitable node')

  - text: Read the scheduler's reasons.
    node: node1
    command: docker service ps --no-trunc db
    done_when:
      ran: docker service ps .*db
      output: no suitable node
    explanation: >-
      The task is pending, and its error lists the reasons: one node is not available, and three
      nodes violate the constraint.
conclusion: >-
  The scheduler first filters out the nodes that are unavailable, violate a constraint or lack the
  reserved resources. It spreads tasks over the remaining nodes according to the preferences, and
  then picks the node with the fewest tasks of the service.
