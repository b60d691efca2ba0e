simswarm: 1
cluster: {managers: 1, workers: 1}
stack:
  services:
    proxy:
      image: "nginx:1.27"
      configs: [{source: site, target: /etc/nginx/conf.d/site.conf}]
    blog: {image: "blog:1", environment: {DB_PASSWORD: Tulip-7xx, TOKEN: "${TOKEN}"}, secrets: [key]}
    shop: {image: "blog:1", command: serve -a S3cretWord}
  configs: {site: {file: ./site.conf}}
  secrets: {key: {file: ./key.txt}}
env: {TOKEN: abcDEF123456}
events: [{at: 1s, update: {service: shop, env: {API_KEY: zz99ZZ88}}}]
until: 20s
expect: [running: {service: blog, at_least: 1, during: end}]
