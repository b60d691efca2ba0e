# expect: W228 4:11 set cluster.zones
# expect: W228 5:77 name a label, as in node.labels.zone
simswarm: 1
cluster: {between_zones: {latency: 20ms}}
stack: {services: {web: {image: "web:1", deploy: {placement: {preferences: [{spread: zone}]}}}}}
