"""Runs an unmodified Python program as a member in the lab.

    program ──> standard library ──seam──> threads, clocks, sockets, files ──> the lab's effects

Reading order: `program` and `maelstrom` (the user's side), `group` (one run), `machine` (one boot,
an ordinary node of the lab), `seam` (the only module that changes the standard library), and
`scheduler`. `shared_state` notices data that outlives a boot. The others each simulate a part of
the operating system. Their `calls` name the functions of the standard library that they replace.

The rest of the lab doesn't import this package; it knows the protocols of `lab/hosting.py`.
"""
