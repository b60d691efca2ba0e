# expect: W215 7:22 paths are relative to the scenario file
# expect: W215 8:22 pass a file path instead of '-', or name an earlier docker event as `input`
# expect: W215 9:22 paths are relative to the scenario file
simswarm: 1
until: 20s
events:
  - {at: 1s, docker: secret create password ./none.txt}
  - {at: 2s, docker: config create tuning -}
  - {at: 3s, docker: "service create --name web --env-file none.env web:1"}
