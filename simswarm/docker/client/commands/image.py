"""The commands that change the images of one node: `docker pull`, `tag`, `rmi` and `image prune`.

They take no time, and `prune` never asks.

Source: docker/cli cli/command/image.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from simswarm.docker.client.command import CommandContext, Group, LocalImages, Syntax
from simswarm.docker.client.script import Script, conversation, run_all
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.docker.flags import FORCE, Flag, FlagSet, Parsed, UsageError
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.model.image_names import is_image_name, reference_error

_Change = Callable[[LocalImages], list[str]]
"""Changes a node's images, and returns the lines to print."""


class ImageCommand(NamedTuple):
    """A command on a node's images. It goes on after a change that fails."""

    changes: tuple[_Change, ...]

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Start the command's script."""
        return run_all(*(_apply(change, context) for change in self.changes), keep_going=True)


def _apply(change: _Change, context: CommandContext) -> Script[str]:
    yield from ()  # no manager is asked
    images = context.local_images
    try:
        return "\n".join(change(images))
    except SimswarmError as error:
        raise Refusal(FROM_DAEMON + error.message) from None


def _name(text: str) -> str:
    if not is_image_name(text):
        raise UsageError(reference_error(text) or "invalid reference format", text)
    return text


def _pull(parsed: Parsed) -> ImageCommand:
    name = _name(parsed.args[0])
    return ImageCommand((lambda images: images.pull(name),))


def _tag(parsed: Parsed) -> ImageCommand:
    source, target = parsed.args[0], _name(parsed.args[1])
    if "@" in target:
        raise UsageError("refusing to create a tag with a digest reference", target)

    def change(images: LocalImages) -> list[str]:
        images.tag(source, target)
        return []

    return ImageCommand((change,))


def _remove(parsed: Parsed) -> ImageCommand:
    def change(name: str) -> _Change:
        return lambda images: images.remove(name, force=parsed.is_set("force"))

    return ImageCommand(tuple(map(change, parsed.args)))


def _prune(parsed: Parsed) -> ImageCommand:
    return ImageCommand((lambda images: images.prune(with_tagged=parsed.is_set("all")),))


PULL = Syntax(
    _pull,
    FlagSet(Flag("all-tags", "switch", "a", supported=False), Flag("platform", supported=False)),
    1,
    1,
)
TAG = Syntax(_tag, FlagSet(), 2, 2)
REMOVE = Syntax(_remove, FlagSet(FORCE), 1, None)
_PRUNE_FLAGS = FlagSet(Flag("all", "switch", "a"), FORCE, Flag("filter", supported=False))
GROUP = Group(
    "image",
    {"pull": PULL, "tag": TAG, "rm": REMOVE, "prune": Syntax(_prune, _PRUNE_FLAGS)},
    aliases={"list": "ls", "remove": "rm", "rmi": "rm"},
    not_yet=("build", "history", "import", "inspect", "load", "ls", "push", "save"),
)
