# expect: E102 6:17
# expect: E102 6:32
simswarm: 1
stack: {services: {web: {image: "shop/web:1"}, db: {image: "shop/db:1"}}}
applications:
  web: {calls: [{timeout: 1s}, {to: db, any_of: [db]}]}
