title: "Networks: the path of a request"
question: How does a request find a container?
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - docker network create --driver overlay shop
steps:
  - text: >-
      The overlay network `shop` connects containers on different nodes. Create a service on it,
      with one task on each worker, and publish port 8080.
    node: node1
    command: >-
      docker service create --name web --replicas 2 --constraint node.role==worker --network shop
      --publish 8080:80 nginx
    done_when:
      cluster: services.web.running == 2 && nodes.node1.tasks == 0 && nodes.node3.tasks == 1

  - text: >-
      `node1` runs no task of `web`. Predict: what happens to requests that you send to `node1`?
    node: node1
    command: for i in 1 2 3 4; do curl -s node1:8080; done
    layer: requests
    done_when:
      ran: curl
      output: Hello from web
    explanation: >-
      Every node accepts connections on a published port, and forwards them to the service's tasks
      in turn. This is the routing mesh. The arrow shows the way of the last request.

  - text: Containers find a service by its name. Look up `web` from inside a container.
    node: node2
    command: docker exec $(docker ps -q --filter name=web) nslookup web
    done_when:
      ran: nslookup web
      output: Address
    explanation: >-
      Two tasks, but one address: this is the service's virtual IP. The caller's own node balances
      the connections to that address over the tasks.

  - text: "Now look up `tasks.web`. Predict: how many addresses will you get?"
    node: node2
    command: docker exec $(docker ps -q --filter name=web) nslookup tasks.web
    done_when:
      ran: nslookup tasks\.web
      output: Address
    explanation: >-
      These are the addresses of the two containers. `node2` has learned about the task on `node3`
      through gossip, in which nodes pass updates on to each other.

  - text: "Crash `node3`, and send two requests. Predict: will both succeed?"
    node: node1
    command: sim crash node3; curl node1:8080; curl node1:8080
    layer: requests
    done_when:
      ran: curl .*:8080\b
      output: curl. \((7|28)\)
      status: any
      cluster: "!nodes.node3.up"
    explanation: >-
      For a few seconds, `node1` doesn't know about the crash, and still forwards every second
      request to `node3`. Those requests fail.

  - text: Give the swarm time to notice.
    wait_until: the lost task is replaced
    done_when:
      cluster: nodes.node3.status == 'down' && services.web.running == 2

  - text: Send four more requests.
    node: node1
    command: for i in 1 2 3 4; do curl -s node1:8080; done
    layer: requests
    done_when:
      ran: curl
      output: Hello from web
      cluster: nodes.node3.status == 'down'
    explanation: >-
      Gossip declared `node3` dead, so the other nodes stopped forwarding to it. Independently, the
      leader replaced the lost task on `node2`.
conclusion: >-
  Every node accepts requests on a published port, and forwards them over an overlay network to a
  task on any node. Nodes learn the locations of tasks through gossip, so some requests fail while
  that information is stale. Clients should retry.
