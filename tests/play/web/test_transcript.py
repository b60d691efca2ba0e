"""A transcript is bounded, and contains no terminal control sequences."""

from __future__ import annotations

from simswarm.play.web.transcript import MAX_CHARACTERS, MAX_ENTRIES, Outbox, Transcript


def test_the_oldest_entries_are_dropped():
    transcript = Transcript(Outbox())
    for number in range(MAX_ENTRIES + 5):
        transcript.append("output", str(number))
    assert transcript.read_after(0)[0].text == "5"
    transcript.append("output", "x" * MAX_CHARACTERS + "end")
    [entry] = transcript.read_after(0)
    assert (len(entry.text), entry.text[-3:]) == (MAX_CHARACTERS, "end")


def test_clear_discards_earlier_entries_and_control_sequences_are_removed():
    transcript = Transcript(Outbox())
    transcript.append("output", "old")
    transcript.clear()
    transcript.append("output", "\x1b[H\x1b[31mred\x07\ud800\n")
    entries = [(entry.kind, entry.text) for entry in transcript.read_after(0)]
    assert entries == [("clear", ""), ("output", "red?\n")]
