# expect: E001 3:8 a string that starts with >, *, &, !, %, @ or ` needs quotes
simswarm: 1
title: %s of nothing
