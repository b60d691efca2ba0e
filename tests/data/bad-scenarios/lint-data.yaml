# expect: W250 11:39 two servers in one directory can damage the data; use order: stop-first
# expect: W251 12:39 mount a volume at /data/db, or set the image's 'data' under 'images'
# expect: W252 13:17 add the placement constraint node.role == manager
simswarm: 1
cluster: {managers: 1, workers: 1}
stack:
  services:
    db:
      image: postgres:16
      volumes: ["rows:/var/lib/postgresql/data"]
      deploy: {update_config: {order: start-first}}
    docs: {image: "mongo:7", volumes: ["docs:/data"]}
    ui: {image: "swarmpit/swarmpit:1", volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}
  volumes: {rows: {}, docs: {}}
