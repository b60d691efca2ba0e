# expect: E160 8:22 did you mean 'key'?
# expect: E164 10:10 check the path, which is relative to the first stack file; if only your servers have the file, list it in a scenario's missing_files
simswarm: 1
stack:
  services:
    web:
      image: shop/web:1
      secrets: [key, {source: kee, target: key}]
  secrets:
    key: {file: ./nothing.txt}
