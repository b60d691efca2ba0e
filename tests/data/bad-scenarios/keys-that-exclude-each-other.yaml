# expect: E125 8:33 write one 'heal' event for each
# expect: E125 9:37 write one 'heal' event for each
# expect: E125 10:37 an event removes either services or nodes, and 'force' applies only to nodes
# expect: E125 11:37 an event removes either services or nodes, and 'force' applies only to nodes
simswarm: 1
events:
  - {id: cut, at: 1s, partition: [[w1]]}
  - {at: 2s, heal: {target: w1, groups: [[w2]]}}
  - {at: 3s, heal: {groups: [[w2]], event: cut}}
  - {at: 4s, remove: {service: web, node: w1}}
  - {at: 5s, remove: {service: web, force: true}}
