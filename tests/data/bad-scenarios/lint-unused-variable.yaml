# expect: W227 4:12
simswarm: 1
stack: {services: {web: {image: "nginx:${TAG:-1}"}}}
env: {TAH: 2}
