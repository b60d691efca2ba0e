# expect: E001 4:8 check the indentation; a string that contains ': ' needs quotes
simswarm: 1
name: bad
 events: []
