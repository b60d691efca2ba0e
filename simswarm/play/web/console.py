"""Run the lines of one prompt tab in order, and record them with their output."""

from __future__ import annotations

import asyncio
from collections import deque
from itertools import islice
from posixpath import commonprefix

from simswarm.docker.api.errors import ApiError
from simswarm.play.completion import complete
from simswarm.play.playground import Playground
from simswarm.play.program import INTERRUPTED, CommandError
from simswarm.play.prompt import Prompt, is_blank
from simswarm.play.web.messages import (
    MAX_INPUT_LENGTH,
    CompletedInput,
    ConsoleState,
    Download,
    OpenEditor,
)
from simswarm.play.web.transcript import Outbox, Transcript

MAX_HISTORY = 200
MAX_QUEUED_LINES = 2000
_SHOWN_QUEUED_LINES = 5
_CONTINUATION_LABEL = "> "


class LineQueue:
    """A prompt, and the lines that wait for it."""

    def __init__(self, playground: Playground, prompt: Prompt, transcript: Transcript) -> None:
        self._playground = playground
        self.prompt = prompt
        self.lines: deque[str] = deque()
        self._transcript = transcript
        self._unfinished: list[str] = []
        """The lines of a command whose quote, loop or here-document is still open."""
        self._worker: asyncio.Task[None] | None = None
        self.has_run_commands = False

    @property
    def label(self) -> str:
        """The prompt string for the next line."""
        return _CONTINUATION_LABEL if self._unfinished else self.prompt.label

    @property
    def is_busy(self) -> bool:
        """True while a command is running or waiting."""
        return self._worker is not None and not self._worker.done()

    def submit(self, text: str) -> None:
        """Queue the lines of a text, or raise `ApiError` if too much input is waiting."""
        lines = text.replace("\r\n", "\n").removesuffix("\n").split("\n")
        waiting = [*self._unfinished, *self.lines, *lines]
        if len(waiting) > MAX_QUEUED_LINES or sum(map(len, waiting)) > MAX_INPUT_LENGTH:
            raise ApiError(
                429,
                f"a prompt accepts at most {MAX_QUEUED_LINES:,} lines or {MAX_INPUT_LENGTH:,} "
                "characters at a time; upload long files in the Files tab",
            )
        self.lines += lines
        if not self.is_busy:
            self._worker = asyncio.create_task(self._run_lines())

    async def wait_until_idle(self) -> None:
        """Wait until all queued lines have run."""
        if self._worker is not None:
            await asyncio.wait([self._worker])

    def interrupt(self) -> None:
        """Stop the running command, and discard all waiting input."""
        self.lines.clear()
        self._unfinished.clear()
        self.prompt.interrupt()

    def close(self) -> asyncio.Task[None] | None:
        """Discard the prompt, and return the cancelled task that ran its commands, if any."""
        self.interrupt()
        self.prompt.close()
        if self._worker is not None:
            self._worker.cancel()
        return self._worker

    async def _run_lines(self) -> None:
        while self.lines:
            line = self.lines.popleft()
            self._transcript.append("input", line, self.label)
            if self._unfinished or not is_blank(line):
                self._unfinished.append(line)
                command = "\n".join(self._unfinished)
                if self.prompt.is_complete(command):
                    self._unfinished.clear()
                    await self._run_command(command)
            await asyncio.sleep(0)  # A long paste must not delay other requests.

    async def _run_command(self, command: str) -> None:
        self.has_run_commands = True
        generation = self._playground.generation
        status = await self.prompt.execute(command)
        if status:
            self._transcript.append("status", f"[exit {status}]")
        if status == INTERRUPTED and generation != self._playground.generation:
            self.lines.clear()  # These lines were meant for the discarded session.


class Console:
    """A prompt tab of the page. It is the `FrontEnd` of its prompts."""

    def __init__(self, playground: Playground, name: str, outbox: Outbox) -> None:
        """Create a tab whose prompt starts on the node `name`."""
        self.name = name
        self.is_interactive = True
        self.page = ""
        """The browser tab that has sent the latest command, and gets its downloads."""
        self.transcript = Transcript(outbox)
        self._playground = playground
        self._outbox = outbox
        self._history: deque[str] = deque(maxlen=MAX_HISTORY)
        self.keyboard = LineQueue(playground, Prompt(playground, self, name), self.transcript)
        self.buttons = LineQueue(playground, Prompt(playground, self, name), self.transcript)
        """A second prompt, so that buttons work during `watch` or in a container's shell."""

    @property
    def has_run_commands(self) -> bool:
        """True once a command has run here, even if the transcript has been erased since."""
        return self.keyboard.has_run_commands or self.buttons.has_run_commands

    def submit(self, text: str) -> None:
        """Queue typed or pasted lines, and add them to the history."""
        self.keyboard.submit(text)
        if text.strip() and not (self._history and self._history[-1] == text):
            self._history.append(text)

    async def replay(self, text: str) -> None:
        """Run lines on this tab's own node, with a script's limits: nobody would press Ctrl-C."""
        is_elsewhere = self.keyboard.prompt.node != self.name
        self.is_interactive = False
        try:
            self.submit(f"ssh {self.name}\n{text}" if is_elsewhere else text)
            await self.keyboard.wait_until_idle()
        finally:
            self.is_interactive = True

    def interrupt(self, unsent: str) -> None:
        """Handle Ctrl-C, which also abandons the text that the user has not sent yet."""
        label = "" if self.keyboard.is_busy else self.keyboard.label
        self.transcript.append("input", f"{unsent}^C", label)
        self.keyboard.interrupt()
        self.buttons.interrupt()

    def complete(self, text: str) -> CompletedInput:
        """Extend the last word of a text as far as all of its completions agree."""
        start, candidates = complete(text, self._playground, self.keyboard.prompt.directory)
        if not candidates:
            return CompletedInput(text, candidates)
        word = commonprefix(candidates)
        if len(candidates) == 1 and not word.endswith(("/", "=")):
            word += " "
        return CompletedInput(text[:start] + word, candidates)

    def read_state(self, cursor: int | None) -> ConsoleState:
        """Return the state with the entries after `cursor`, or with everything if it is None."""
        return ConsoleState(
            name=self.name,
            node=self.keyboard.prompt.node,
            label=self.keyboard.label,
            is_busy=self.keyboard.is_busy,
            queued=list(islice(self.keyboard.lines, _SHOWN_QUEUED_LINES)),
            entries=self.transcript.read_after(cursor or 0),
            history=list(self._history) if cursor is None else None,
        )

    def close(self) -> list[asyncio.Task[None]]:
        """Discard the prompts, and return the cancelled tasks that ran their commands."""
        return [task for queue in (self.keyboard, self.buttons) if (task := queue.close())]

    def write(self, text: str) -> None:
        """Add part of a command's output to the transcript."""
        self.transcript.append("output", text)

    def clear(self) -> None:
        """Erase the transcript."""
        self.transcript.clear()

    def notify(self, text: str) -> None:
        """Add a notice to the transcript."""
        self.transcript.append("notice", text)

    def save_file(self, name: str, text: str) -> None:
        """Make the page download a file."""
        self._outbox.effects.append(Download(self._outbox.take_number(), self.page, name, text))

    def open_editor(self, path: str) -> None:
        """Make the page open a file in its Files tab."""
        self._outbox.effects.append(OpenEditor(self._outbox.take_number(), self.page, path))

    def go_to_step(self, number: int) -> None:
        """Refuse, because the page has a button that asks for confirmation."""
        raise CommandError('sim: on this page, click "Go to this step" below a step of the lesson')
