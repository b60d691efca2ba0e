# expect: W201 4:50 followers wait 8s to 20s; try within: 25s
simswarm: 1
events: [{id: crash, at: 20s, crash: leader}]
expect: [{leader_elected: {after: crash, within: 2s}}]
