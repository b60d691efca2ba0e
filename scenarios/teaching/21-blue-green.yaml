simswarm: 1
name: blue-green
title: Blue-green deployment and rollback
question: Can you switch clients to a new version, and back again, without losing a request?
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    proxy: {image: "traefik:3", ports: ["80:80"], deploy: {placement: {constraints: [node.role == manager]}}}
    blue: {image: "shop/web:1", deploy: {replicas: 2, labels: {live: "true"}}}
    green: {image: "shop/web:2", deploy: {replicas: 2, labels: {live: "false"}}}
applications:
  proxy: {resolve: 15s}  # polls the managers for services and tasks every 15 s
traffic:
  - {name: customers, to: labels.live==true, through: proxy, rate: 10/s}
events:
  - {id: switch, at: 5s, docker: service update --label-add live=true green}
  - {after: switch + 1s, docker: service update --label-add live=false blue}
  - {id: back, at: 35s, docker: service update --label-add live=true blue}
  - {after: back + 1s, docker: service update --label-add live=false green}
  - {id: again, at: 62s, docker: service update --label-add live=true green}
  - {after: again + 1s, docker: service update --label-add live=false blue}
  - {id: hasty, after: again + 2s, remove: blue}
expect:
  - {name: the switch loses no request, availability: {flow: customers, failed_requests: 0, during: 0s..back}}
  - {name: nor does the way back, availability: {flow: customers, failed_requests: 0, during: back..hasty}}
  - {name: removing blue at once does, eventually: flows.customers.failed_requests > 10, after: hasty, within: 15s}
  - {name: until the next poll, availability: {flow: customers, failed_requests: 0, during: hasty + 15s..hasty + 25s}}
look_for: >-
  A label selects the live service. Changing it restarts no task, and rolling back is the same change, because
  the old version still runs. The proxy sees the change only at its next poll, up to 15 s later. No requests
  are lost while both versions run. The third switch removes blue before the proxy has polled, and clients get
  errors until it does.
