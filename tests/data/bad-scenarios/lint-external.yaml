# expect: W220 6:1
# expect: W213 10:14 add to the scenario: cluster: {existing: {networks: [proxy]}}; without any `cluster`, a run assumes such a setting
# expect: W213 11:13 add to the scenario: cluster: {existing: {secrets: [pw]}}; without any `cluster`, a run assumes such a setting
simswarm: 1
name: x
stack:
  services:
    web: {image: "shop/web:1", networks: [proxy], secrets: [pw]}
    api: {image: "shop/api:1", networks: [proxy], secrets: [pw]}
  networks: {proxy: {external: true}}
  secrets: {pw: {external: true}}
