# expect: E160 wrong-values.yml:4:5 limit CPUs with deploy.resources.limits.cpus
# expect: E160 wrong-values.yml:5:5 did you mean 'environment'?
# expect: E160 wrong-values.yml:6:26 put the value in quotes: 'true'
# expect: E160 wrong-values.yml:8:17 expected a value such as replicas: 2
# expect: E160 wrong-values.yml:9:30 add a unit to the duration: 10s
# expect: E160 wrong-values.yml:9:41 expected a value such as update_config: {parallelism: 2, delay: 10s, failure_action: pause, order: start-first}
# expect: E160 wrong-values.yml:12:13 expected a value such as 8080:80
# expect: E160 wrong-values.yml:13:51 add a unit to the duration: 5s
# expect: E160 wrong-values.yml:14:10 write true or false, without quotes
# expect: E160 wrong-values.yml:15:43 add a unit to the size, as in 512M
simswarm: 1
stack: ./stacks/wrong-values.yml
