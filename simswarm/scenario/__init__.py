"""Parses and validates scenario files, producing a `Scenario` or a list of all errors.

`model` defines every key, event and expectation that a file can contain, and `grammar` parses their
values. `loading` reads a file together with its stacks, checks references and reports warnings.
`text` handles file access, `--set` paths and error messages. `programs` infers what the programs
in a stack do, and `safe_changes` which changes they tolerate. Events and expectations are executed
by the `runner` package.
"""
