# expect: E160 4:12 use version: '3.8'
simswarm: 1
stack:
  version: "2.4"
  services: {web: {image: "shop/web:1"}}
