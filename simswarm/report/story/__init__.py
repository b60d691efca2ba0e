"""The story of a run: a chronological list of plain sentences, built from its trace records.

Begin with `story`, which dispatches the records. Each `*_story` module describes one subject, and
`command_output` selects the output that is shown below a command.
"""
