"""The story of a run: a chronological list of plain sentences, built from its trace records.

Begin with `story`, which dispatches the records. `nodes` and the `*_story` modules each describe
one subject, and `command_output` selects the output that is shown below a command. `lines` keeps
the resulting lines in order, and attributes them to the scenario's events. `condensing` shortens
the finished story for the terminal.
"""
