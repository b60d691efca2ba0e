"""The format of scenario files: from text to a `Scenario`, or to a list of all errors.

`model` has every key, event and expectation that a file can have, and `grammar` their values.
`loading` reads a file with its stacks, checks references and reports doubtful content; `text` helps
with files, settings and messages. Not here: what an event or expectation does (`runner`).
"""
