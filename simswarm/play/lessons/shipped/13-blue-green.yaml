title: "Blue/green: switching between two versions"
question: How do you test a new version before any client sees it, and then switch to it?
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - docker service create --name blue --replicas 2 --publish 8080:80 shop/web:1
steps:
  - text: >-
      The service `blue` runs version 1, and clients reach it on port 8080. Start version 2 beside
      it, as the service `green` on port 8081.
    node: node1
    command: docker service create --name green --replicas 2 --publish 8081:80 shop/web:2
    done_when:
      cluster: services.green.images['shop/web:2'] == 2 && services.blue.running == 2

  - text: Test `green` on its own port, and check what the clients get on theirs.
    node: node1
    command: curl node1:8081; curl node1:8080
    layer: requests
    done_when:
      ran: curl .*:8081\b
      output: Hello from green
    explanation: >-
      Version 2 runs at full size, but only you use it. A rolling update would already have sent
      clients to it.

  - text: "Give `green` the clients' port too. Predict: will the two services share the requests?"
    node: node1
    command: docker service update --publish-add 8080:80 green
    done_when:
      ran: docker service update .*green
      status: failure
      output: already in use by service 'blue'
    explanation: A port of the routing mesh belongs to one service, so `blue` must release it first.

  - text: >-
      Move the port from `blue` to `green`, and send a request every second. (`--publish-rm` takes
      the container's port.) Predict: will every request succeed?
    node: node1
    command: >-
      docker service update -d --publish-rm 80 blue; docker service update -d --publish-add 8080:80
      green; for i in $(seq 15); do curl -s node1:8080; sleep 1; done
    layer: requests
    done_when:
      ran: curl .*:8080\b
      output: Hello from green
      status: any
      cluster: services.blue.running == 2 && !services.blue.updating && !services.green.updating
    explanation: >-
      The clients now get version 2. But Swarm replaces a service's tasks when its ports change, and
      for a few seconds between the two versions, the port refused connections.

  - text: >-
      Suppose that version 2 has a bug. `blue` still runs, so undo both changes, in reverse order.
    node: node1
    command: docker service rollback green && docker service rollback blue && curl node1:8080
    layer: requests
    done_when:
      ran: curl .*:8080\b
      output: Hello from blue
      cluster: services.green.running == 2 && !services.green.updating
    explanation: The clients are back on version 1, and `green` stays on port 8081 for you to debug.
conclusion: >-
  A blue/green deployment runs both versions in full, so you can test the new one and return to the
  old one. It needs twice the resources. Moving a published port causes a short outage. To avoid it,
  leave the port with a proxy that chooses the service, as `simswarm demo blue-green` shows.
