# expect: E161 refused.yml:5:33 expected a value such as constraints: [node.role == manager, node.labels.disk != hdd]
# expect: E161 refused.yml:6:3 use a name of up to 63 letters, digits, - and _
# expect: E161 refused.yml:10:43 expected a value such as memory: 512M
# expect: E161 refused.yml:12:12 expected a value such as image: nginx:1.27
simswarm: 1
cluster: {client: "20.10"}
stack: ./stacks/refused.yml
