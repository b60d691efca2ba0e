# expect: E111 8:27 did you mean '5%' or '0.05%'?
# expect: E111 8:44 did you mean '3%'?
# expect: E111 8:56
# expect: E111 10:39 did you mean '60%' or '0.6%'?
simswarm: 1
stack: ./stacks/plain.yml
events:
  - {at: 1s, link: {loss: 0.05, duplicate: 3, reorder: "x%"}}
expect:
  - availability: {service: web, min: 0.6}
