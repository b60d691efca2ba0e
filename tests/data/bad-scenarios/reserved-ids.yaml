# expect: E123 6:10 'end' is a keyword; choose another id
# expect: E123 7:10 'nemesis' is a keyword; choose another id
# expect: E123 8:10 an id consists of letters, digits, - and _, and starts with a letter
simswarm: 1
events:
  - {id: end, at: 10s, crash: m1}
  - {id: nemesis, at: 10s, crash: m1}
  - {id: 7up, at: 10s, crash: m1}
