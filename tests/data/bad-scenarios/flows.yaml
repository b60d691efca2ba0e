# expect: E127 19:26 did you mean 'customers'?
# expect: E127 20:40 the flow goes to 'web'; omit 'service'
# expect: E102 21:37 add 'service', because the flow's target is a selector or an alias
# expect: W303 22:37 add `connections: kept` to the flow 'customers'
# expect: E141 23:19 did you mean 'customers'?
# expect: E141 24:36 did you mean 'timed out'?
# expect: E141 25:19 write tasks['SERVICE.SLOT'], or tasks['SERVICE.NODE'] for a global service
# expect: E141 26:20 refer to an event by its id
simswarm: 1
stack:
  services:
    web: {image: "web:1", ports: ["80:80"], deploy: {labels: {live: "true"}}}
    api: {image: "api:1"}
traffic:
  - {name: customers, to: web, rate: 1/s}
  - {name: live, to: labels.live==true, rate: 1/s}
expect:
  - availability: {flow: customers, min: 50%}
  - availability: {flow: custommers, failed_requests: 0}
  - availability: {service: api, flow: customers, failed_requests: 0}
  - availability: {flow: live, min: 50%}
  - availability: {flow: customers, broken_connections: 0}
  - always: flows.custommers.requests > 0
  - always: flows.customers.errors['timed-out'] == 0
  - always: tasks.web.state == 'running'
  - always: events.asked.error == ''
