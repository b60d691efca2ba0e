# expect: W221 unversioned.yml:1:1 add version: '3.8', or set cluster.client: 28 in the scenario, or --client 28 for check and plan
simswarm: 1
stack: ./stacks/unversioned.yml
