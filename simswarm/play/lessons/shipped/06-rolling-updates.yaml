title: "Rolling updates: a good and a bad release"
question: How does a new version go live, and what happens if it is broken?
files:
  stack.yml: |
    services:
      web:
        image: shop/web:1
        ports: ["8080:80"]
        healthcheck:
          test: curl -f http://localhost/
          interval: 3s
          retries: 3
        deploy:
          replicas: 3
          update_config:
            parallelism: 1
            order: start-first
            failure_action: rollback
setup:
  - docker swarm init
  - ssh node2 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
  - ssh node3 docker swarm join --token $(docker swarm join-token -q worker) node1:2377
steps:
  - text: >-
      Read the stack file. Look for the health check, and for the three rules under `update_config`.
    node: node1
    command: cat stack.yml
    done_when:
      ran: stack\.yml
      output: update_config
    explanation: >-
      An update will replace one task at a time, start each new task before it stops the old one,
      and roll back if a new task fails.

  - text: Deploy version 1 as the stack `shop`.
    node: node1
    command: docker stack deploy -c stack.yml shop
    done_when:
      cluster: services.shop_web.image == 'shop/web:1'

  - text: A task counts as running only once its health check has passed.
    wait_until: all three tasks run
    done_when:
      cluster: services.shop_web.images['shop/web:1'] >= 3

  - text: "Update to version 2. Predict: how many tasks will run during the update?"
    node: node1
    command: docker service update --detach --image shop/web:2 shop_web
    done_when:
      cluster: >-
        services.shop_web.image == 'shop/web:2' && services.shop_web.images['shop/web:1'] >= 1

  - text: Watch the order in which tasks start and stop.
    wait_until: two tasks run version 2
    done_when:
      cluster: services.shop_web.images['shop/web:2'] >= 2

  - text: >-
      Send six requests in the middle of the update. Predict: which version will respond, and will
      any request fail?
    node: node1
    command: for i in $(seq 6); do curl -s localhost:8080; done
    layer: requests
    done_when:
      ran: curl
      output: '(?s)web:1\).*web:2\)|web:2\).*web:1\)'
    explanation: >-
      With `parallelism: 1`, the slots are updated one after another, so both versions respond for a
      while. They must be compatible with each other. A new task gets its share of the requests
      once the nodes have learned of it.

  - text: One slot is left.
    wait_until: the update is complete
    done_when:
      cluster: services.shop_web.images['shop/web:2'] >= 3 && !services.shop_web.updating

  - text: List the tasks, and compare the times at which they started and stopped.
    node: node1
    command: docker service ps shop_web
    done_when:
      ran: docker (service|stack) ps
      output: shop/web:2
      cluster: services.shop_web.images['shop/web:2'] >= 3 && !services.shop_web.updating
    explanation: >-
      With `order: start-first`, an old task is stopped only once its replacement is healthy, so at
      least three tasks run at all times. With `stop-first`, the old task is stopped first, which
      leaves a gap in its slot.

  - text: >-
      Version 3 hangs: it passes no health check, and ignores its stop signal. Tell the simulation
      so. The warning that no service uses the image yet is expected.
    node: node1
    command: "sim event 'image: {shop/web:3: {healthy: never, sigterm: ignore}}'"
    done_when:
      ran: sim event .*shop/web:3.*(never.*ignore|ignore.*never)

  - text: "Release version 3. Predict: how many of the three working tasks will Swarm stop?"
    node: node1
    command: docker service update --detach --image shop/web:3 shop_web
    done_when:
      cluster: services.shop_web.image == 'shop/web:3' || services.shop_web.update_state.startsWith('rollback')

  - text: Watch the tasks on the cards.
    wait_until: a container of version 3 has started
    done_when:
      cluster: services.shop_web.versions == 2

  - text: "Send a request while the broken task is starting. Predict: can it reach that task?"
    node: node1
    command: curl localhost:8080
    layer: requests
    done_when:
      ran: curl
      output: Hello from shop_web.*shop/web:2
    explanation: A task receives requests only once it is healthy, so version 2 responded.

  - text: The health check runs every 3 s, and gives up after three failures.
    wait_until: Swarm has reacted
    done_when:
      cluster: services.shop_web.update_state == 'rollback_completed'

  - text: List the tasks again.
    node: node1
    command: docker service ps shop_web
    done_when:
      ran: docker (service|stack) ps
      output: shop/web:3 .*Failed
      cluster: services.shop_web.update_state.startsWith('rollback')
    explanation: >-
      Version 3 never became healthy, so Swarm stopped it and rolled the service back. Its exit
      code is 137, because it had to be killed after its grace period of 10 s. With
      `parallelism: 1`, it is tried in one slot only. With `order: start-first`, all three tasks of
      version 2 keep running. With `stop-first`, that slot serves no requests until the rollback has
      started version 2 again.
conclusion: >-
  A rolling update replaces a few tasks at a time. It avoids downtime only if you ask for that: by
  default, Swarm stops the old task first and pauses after a failure, and without a health check it
  considers every started container healthy.
