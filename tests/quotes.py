"""Compares a quote with a command's output, and rewrites a quote that is out of date.

In a quote, `…` stands for omitted text or, on a line of its own, for any number of lines.
"""

from __future__ import annotations

import re
from difflib import SequenceMatcher
from typing import NamedTuple

OMISSION = "…"
VERDICT = re.compile(
    r"\b(?:PASS(?:ED)?|FAIL(?:ED)?|UNDECIDED|undecided|violated|(?:not )?linearizable)\b"
    r"|(?<=\d )(?:passed|failed)\b(?! request)"  # pytest's summary, and a sweep's table
    r"|(?<=  )(?:yes\b|no(?=:))"  # a sweep's table
    r"|\b(?:error|warning|note)\[[\w-]+\]"
    r"|lesson is (?:in)?complete"
)
CHECK = re.compile(r"^ *(PASS|FAIL|UNDECIDED)  +(\S.*?)  ", re.MULTILINE)
"""The verdict and the name of a check in a report."""
NUMBER = re.compile(r"\d+(?:\.\d+)?")
TOKEN = re.compile(r"\d+(?:\.\d+)?|\w+| +|.")
MIN_SIMILARITY = 0.6
"""The similarity below which two lines are about different things."""
INSERTION_COST = 0.1
"""The penalty for quoting a further line, which keeps consecutive lines together."""
UNCHANGED_SCORE = 2.0
"""The score of a line that is still printed, which outweighs a nearer line with other numbers."""


class _Alignment(NamedTuple):
    """A quote of the first lines of an output, and its similarity to the old quote."""

    score: float
    lines: tuple[str, ...]

    def extend(self, score: float, *lines: str) -> _Alignment:
        return _Alignment(self.score + score, self.lines + lines)


def is_quote_of(quote: str, output: str) -> bool:
    pattern = "".join(
        r"(?:.*\n)*" if line == OMISSION else re.escape(line).replace(OMISSION, ".*") + r"\n"
        for line in quote.splitlines()
    )
    return re.fullmatch(pattern, output) is not None


def explain_refusal(old: str, new: str) -> str | None:
    """Return the reason why the text around a quote may not fit the new quote, if there is one."""
    if any(pattern.findall(old) != pattern.findall(new) for pattern in (VERDICT, CHECK)):
        return "a verdict has changed"
    if _count_excerpts(new) < _count_excerpts(old):
        return "a quoted passage is no longer printed"
    return None


def _count_excerpts(quote: str) -> int:
    return sum(bool(part.strip()) for part in re.split(f"(?m)^{OMISSION}$", quote))


def rewrite_quote(quote: str, output: str) -> str:
    """Return the quote of an output that is most similar to an old quote.

    This is a sequence alignment (Needleman-Wunsch): `row[n]` is the best way to turn the quoted
    lines so far into a quote of the first `n` printed lines.
    """
    printed = output.splitlines()
    row = [_Alignment(-INSERTION_COST * n, tuple(printed[:n])) for n in range(len(printed) + 1)]
    for old in quote.splitlines():
        above = [cell.extend(0, old) for cell in row] if old == OMISSION else row
        row = above[:1]
        for n, line in enumerate(printed):
            if old == OMISSION:
                options = [row[n], above[n + 1]]
            else:
                options = [row[n].extend(-INSERTION_COST, line), above[n + 1]]
                new = _keep_omissions(old, line)
                if new == old and old.strip():
                    options.append(above[n].extend(UNCHANGED_SCORE, old))
                elif (similarity := _measure_similarity(old, new)) >= MIN_SIMILARITY:
                    options.append(above[n].extend(similarity, new))
            row.append(max(options, key=lambda option: option.score))
    return "".join(f"{line}\n" for line in row[-1].lines)


def _measure_similarity(old: str, new: str) -> float:
    """Compare two lines by their words, from 0 to 1. Numbers only break ties.

    Verdicts are ignored, so that a check that now fails isn't exchanged for one that passes.
    """
    old, new = (VERDICT.sub("verdict", line) for line in (old, new))
    old_words, new_words = (NUMBER.sub("0", line).split() for line in (old, new))
    by_words = SequenceMatcher(None, old_words, new_words).ratio()
    by_characters = SequenceMatcher(None, " ".join(old.split()), " ".join(new.split())).ratio()
    return 0.9 * by_words + 0.1 * by_characters


def _keep_omissions(old: str, new: str) -> str:
    """Return a new line without the parts that the old line omits."""
    if OMISSION not in old:
        return new
    if is_quote_of(old, f"{new}\n"):
        return old
    # Usually only numbers, their padding or a verdict have changed.
    parts = (f"({_build_loose_pattern(part)})" for part in old.lstrip().split(OMISSION))
    if match := re.fullmatch("( *)" + ".*?".join(parts), new):
        indent, *kept = match.groups()
        return indent + OMISSION.join(kept)
    before, after = TOKEN.findall(old), TOKEN.findall(new)
    edits = SequenceMatcher(None, before, after, autojunk=False).get_opcodes()
    return "".join(
        OMISSION if OMISSION in before[old_start:old_end] else "".join(after[start:end])
        for _, old_start, old_end, start, end in edits
    )


def _build_loose_pattern(text: str) -> str:
    """Return a regular expression for a text with any numbers, padding and verdicts."""
    kinds = (NUMBER.pattern, " +", "(?:PASS|FAIL|UNDECIDED)")
    return "".join(
        next((kind for kind in kinds if re.fullmatch(kind, token)), re.escape(token))
        for token in TOKEN.findall(text)
    )
