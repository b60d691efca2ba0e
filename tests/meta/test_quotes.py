"""`make update` corrects the output that pages quote, but never a verdict."""

from __future__ import annotations

import re

import pytest

from tests.console_examples import UPDATE_VARIABLE, check_example, check_output, find_examples
from tests.paths import ROOT
from tests.quotes import rewrite_quote


@pytest.fixture
def page(tmp_path, monkeypatch):
    monkeypatch.setenv(UPDATE_VARIABLE, "1")
    return tmp_path / "page.md"


def format_page(*quotes, command="run"):
    return "".join(f"Text.\n\n```console\n$ {command}\n{quote}```\n" for quote in quotes).encode()


@pytest.mark.parametrize(
    ("old", "output", "new"),
    [
        ("…\n9.9s w1 is down\n…\n", "9.9s w1 is up\n12s w1 is down\n", "…\n12s w1 is down\n…\n"),
        (" 9.9s down … 3 tasks\n", "10.1s down on w1, 4 tasks\n", "10.1s down … 4 tasks\n"),
        ("w1 is gone at last …\n", "w1 is down at last (x)\n", "w1 is down at last …\n"),
        ("…\na\nb\n…\n", "a\nx\na\nnew\nb\ny\n", "…\na\nnew\nb\n…\n"),
        ("a\nclient 4\n…\n", "a\nclient 2\nclient 4\n", "a\nclient 2\nclient 4\n…\n"),
        ("a\nold\nb\n", "a\nb\n", "a\nb\n"),
    ],
)
def test_a_new_quote_shows_the_same_part_of_the_output(old, output, new):
    assert rewrite_quote(old, output) == new


def test_one_pass_corrects_each_example_with_its_own_output(page):
    page.write_bytes(format_page(*["PASS in 1 s\n"] * 3))
    outputs = ["PASS in 20 s\nmore\n", "PASS in 1 s\n", "PASS in 3 s\n"]
    for example, output in zip(find_examples(page), outputs, strict=True):
        check_output(example, output)
    assert page.read_bytes() == format_page(*outputs)


@pytest.mark.parametrize(
    ("quote", "output"),
    [
        ("PASS web\n", "FAIL web\n"),
        ("FAIL web\n", "PASS web\n"),
        ("…\nPASS web is up\n…\n", "PASS db is up\nUNDECIDED web is up\n"),
        ("…\nPASS  web is up  in 3 s\n…\n", "PASS  db is up  in 3 s\nFAIL  web is up  no task\n"),
        ("PASS…\n", "UNDECIDED web\n"),
        ("5%  yes\n", "5%  2 failed: web\n"),
        ("…\nm1 steps down\n…\n", "web has converged\n"),
    ],
)
def test_an_update_refuses_a_changed_verdict_or_a_lost_passage(page, quote, output):
    page.write_bytes(format_page(quote))
    with pytest.raises(AssertionError, match="by hand"):
        check_output(*find_examples(page), output)
    assert page.read_bytes() == format_page(quote)


def test_an_update_refuses_a_changed_exit_code(page):
    text = format_page("1\n", command="python -c 'print(2); exit(1)'")
    page.write_bytes(text)
    with pytest.raises(AssertionError, match="exited with 1"):
        check_example(*find_examples(page))
    assert page.read_bytes() == text


def test_a_stale_quote_fails_with_a_diff_outside_an_update(page, monkeypatch):
    monkeypatch.delenv(UPDATE_VARIABLE)
    page.write_bytes(format_page("1 s\n"))
    with pytest.raises(AssertionError, match=r"(?s)make update.*- 1 s.*\+ 2 s"):
        check_output(*find_examples(page), "2 s\n")
    assert page.read_bytes() == format_page("1 s\n")


def test_an_update_runs_every_test_that_checks_a_quote():
    for path in (ROOT / "tests").rglob("test_*.py"):
        text = path.read_text("utf-8")
        if "tests.console_examples" in text and not path.samefile(__file__):
            for definition in text.split("\n\n\n"):
                if re.search(r" check_(example|output)\(", definition):
                    assert "@pytest.mark.quotes" in definition, path


PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
WALL_TIME = re.compile(r"(?:passed|failed|simulated \S+(?: s)?) in …$")


def test_a_quoted_line_of_a_simulated_run_is_cut_only_at_its_wall_time():
    examples = [example for page in PAGES for example in find_examples(page)]
    lines = [
        line
        for example in examples
        if not example.needs_docker
        for line in example.output.splitlines()
    ]
    assert len(lines) > 200
    # Some commands print the character themselves, at the start of a line.
    assert [line for line in lines if "…" in WALL_TIME.sub("", line).lstrip("E …")] == []


def test_the_readme_has_at_most_750_words_outside_its_examples():
    prose = re.sub(r"(?ms)^```.*?^```", "", (ROOT / "README.md").read_text("utf-8"))
    assert len(prose.split()) <= 750
