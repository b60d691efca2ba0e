title: "Blue/green: switching between two versions"
question: How do you test a new version, and then switch your customers to it?
demo: blue-green
steps:
  - text: >-
      `blue` runs version 1, and `green` version 2. Customers send ten requests per second to a
      proxy on port 80. Send one yourself.
    node: m1
    command: curl m1
    layer: requests
    done_when:
      ran: curl
      output: Hello from blue
    explanation: >-
      The proxy forwards requests to the service with the label `live=true`, which is `blue`.

  - text: "`green` publishes no port. Test it from inside the proxy's container."
    node: m1
    command: docker exec $(docker ps -q --filter name=proxy) curl green
    layer: requests
    done_when:
      ran: curl .*green
      output: Hello from green
    explanation: >-
      Version 2 runs at full size, but only you use it. A rolling update would already have sent
      customers to it.

  - text: >-
      Switch: label `green` as live first, so that one service is live at all times, and then take
      the label from `blue`.
    node: m1
    command: >-
      docker service update -d --label-add live=true green; docker service update -d --label-add
      live=false blue
    layer: requests
    done_when:
      ran: live=false.* blue|blue .*live=false
    explanation: A service's labels are not part of its tasks, so no container restarts.

  - text: "Predict: which version will respond now?"
    node: m1
    command: curl m1
    layer: requests
    done_when:
      ran: curl
      output: Hello from
    explanation: >-
      The proxy polls the managers only every 15 s, and uses its old routes until then. If you
      removed `blue` in that time, requests would fail.

  - text: "Predict: will any request fail during the switch? The line `customers` counts failures."
    wait_until: customers get `green`
    layer: requests
    done_when:
      cluster: flows.customers.last_service == 'green' && flows.customers.failed_requests == 0
    explanation: >-
      None has failed. The proxy has replaced its routes while both versions were running.

  - text: See for yourself.
    node: m1
    command: curl m1
    layer: requests
    done_when:
      ran: curl
      output: Hello from green

  - text: Suppose that version 2 has a bug. `blue` still runs, so switch back.
    node: m1
    command: >-
      docker service update -d --label-add live=true blue; docker service update -d --label-add
      live=false green
    layer: requests
    done_when:
      ran: live=false.* green|green .*live=false

  - text: The way back takes one poll too.
    wait_until: customers get `blue`
    layer: requests
    done_when:
      cluster: flows.customers.last_service == 'blue' && flows.customers.failed_requests == 0
    explanation: Again, no request has failed, and no container had to start.

  - text: Check it once more.
    node: m1
    command: curl m1
    layer: requests
    done_when:
      ran: curl
      output: Hello from blue
    explanation: The customers are back on version 1, and `green` keeps running for you to debug.
conclusion: >-
  A blue/green deployment runs both versions in full, so it needs twice the resources. The published
  port stays with a proxy, and a label chooses the service behind it. Remove the old version only
  after the proxy has switched; `simswarm demo blue-green` shows what happens otherwise.
