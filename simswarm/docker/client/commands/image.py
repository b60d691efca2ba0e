"""The commands that change the images of one node: `docker pull`, `tag`, `rmi` and `image prune`.

They complete instantly, and `prune` never prompts for confirmation.

Source: docker/cli cli/command/image.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from simswarm.docker.client.command import CommandContext, Group, LocalImages, Syntax
from simswarm.docker.client.script import Script, conversation, run_all
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.docker.flags import FORCE, Flag, FlagSet, ParsedArguments, UsageError
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.model.image_names import find_reference_error, is_image_name

_Change = Callable[[LocalImages], list[str]]
"""A function that changes a node's images and returns the lines to print."""


class ImageCommand(NamedTuple):
    """A docker command that pulls, tags or removes images on a node.

    If one of its changes fails, the remaining changes are still attempted.
    """

    changes: tuple[_Change, ...]

    @conversation
    def start(self, context: CommandContext) -> Script[str]:
        """Apply the changes to the node's image store, in order."""
        return run_all(
            *(_apply_image_change(change, context) for change in self.changes), keep_going=True
        )


def _apply_image_change(change: _Change, context: CommandContext) -> Script[str]:
    yield from ()  # makes this a generator, although it sends no request
    images = context.local_images
    try:
        return "\n".join(change(images))
    except SimswarmError as error:
        raise Refusal(FROM_DAEMON + error.message) from None


def _check_image_name(text: str) -> str:
    if not is_image_name(text):
        raise UsageError(find_reference_error(text) or "invalid reference format", text)
    return text


def _make_pull_command(parsed: ParsedArguments) -> ImageCommand:
    name = _check_image_name(parsed.args[0])
    return ImageCommand((lambda images: images.pull(name),))


def _make_tag_command(parsed: ParsedArguments) -> ImageCommand:
    source, target = parsed.args[0], _check_image_name(parsed.args[1])
    if "@" in target:
        raise UsageError("refusing to create a tag with a digest reference", target)

    def change(images: LocalImages) -> list[str]:
        images.tag(source, target)
        return []

    return ImageCommand((change,))


def _make_remove_command(parsed: ParsedArguments) -> ImageCommand:
    def change(name: str) -> _Change:
        return lambda images: images.remove(name, force=parsed.is_set("force"))

    return ImageCommand(tuple(map(change, parsed.args)))


def _make_prune_command(parsed: ParsedArguments) -> ImageCommand:
    return ImageCommand((lambda images: images.prune(with_tagged=parsed.is_set("all")),))


PULL = Syntax(
    _make_pull_command,
    FlagSet(Flag("all-tags", "switch", "a", supported=False), Flag("platform", supported=False)),
    1,
    1,
)
TAG = Syntax(_make_tag_command, FlagSet(), 2, 2)
REMOVE = Syntax(_make_remove_command, FlagSet(FORCE), 1, None)
_PRUNE_FLAGS = FlagSet(Flag("all", "switch", "a"), FORCE, Flag("filter", supported=False))
GROUP = Group(
    "image",
    {"pull": PULL, "tag": TAG, "rm": REMOVE, "prune": Syntax(_make_prune_command, _PRUNE_FLAGS)},
    aliases={"list": "ls", "remove": "rm", "rmi": "rm"},
    unimplemented_commands=("build", "history", "import", "inspect", "load", "ls", "push", "save"),
)
