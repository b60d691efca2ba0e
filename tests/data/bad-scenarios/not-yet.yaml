# expect: W301 21:11 use version 20.10 or later, such as 28.3
# expect: W304 26:14 remove --follow to print the logs so far
# expect: W304 27:14
# expect: W304 28:14
# expect: W216 22:16 publish a port, or use through: PROXY or via: vip
#
# expect-run: E301 21:11 use version 20.10 or later, such as 28.3
# expect-run: E304 26:14 remove --follow to print the logs so far
# expect-run: E304 27:14
# expect-run: E304 28:14
#
#
#
#
#
#
#
#
simswarm: 1
stack: ./stacks/later.yml
cluster: {engine: 17.06}
traffic: [{to: web, rate: 50/s}]
events:
  - {at: 1s, promote: w1}
  - {at: 2s, join: w9}
  - {at: 3s, docker: service logs --follow web}
  - {at: 4s, docker: container ls}
  - {at: 5s, docker: --host m3 system df}
expect:
  - availability: {service: web, failed_requests: 0}
