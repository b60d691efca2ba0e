# expect: E143 6:15 nest 'all', 'exists', 'map' and 'filter' less deeply, or use shorter lists
simswarm: 1
cluster: {managers: 1}
until: 5s
expect:
  - {always: "[[1]].map(v, v + v + v + v + v + v + v + v).map(v, v + v + v + v + v + v + v + v).map(v, v + v + v + v + v + v + v + v).map(v, v + v + v + v + v + v + v + v).map(v, v + v + v + v + v + v + v + v).map(v, v + v + v + v + v + v + v + v).map(v, v + v + v + v + v + v + v + v).map(v, v + v + v + v + v + v + v + v).map(v, v + v + v + v + v + v + v + v) == []"}
