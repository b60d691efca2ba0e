"""Looks up the state of each node or task in the viewer's tracks."""


def states(tracks, seconds=1e9):
    past = {name: [s for t, s in track if t <= seconds * 1000] for name, track in tracks.items()}
    return {name: known[-1] for name, known in past.items() if known and known[-1]}
