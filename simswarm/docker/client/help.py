"""Formats the output of `--help` in the layout of the Docker CLI.

Only the commands and flags that simswarm supports are listed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from simswarm.docker.client.command import Group, Syntax
from simswarm.docker.flags import Flag, FlagSet

_VALUE_NAMES = {"text": " value", "filter": " filter", "switch": ""}


def format_client_help(top_level: Group, groups: Mapping[str, Group], flags: FlagSet) -> str:
    """Return the output of `docker --help`."""
    summaries = [(name, group.summary) for name, group in groups.items() if group.commands]
    return _join_sections(
        "Usage:  docker [OPTIONS] COMMAND",
        top_level.summary,
        _format_options(flags),
        _format_section("Management Commands", sorted(summaries)),
        _format_commands(top_level),
        "Run 'docker COMMAND --help' for more information on a command.",
    )


def format_group_help(group: Group) -> str:
    """Return the output of `docker GROUP --help`."""
    return _join_sections(
        f"Usage:  docker {group.name} COMMAND",
        group.summary,
        _format_commands(group),
        f"Run 'docker {group.name} COMMAND --help' for more information on a command.",
    )


def format_command_help(name: str, syntax: Syntax) -> str:
    """Return the output of `--help` for a command such as `service create`."""
    options = _format_options(syntax.flags)
    usage = filter(None, (name, "[OPTIONS]" if options else "", syntax.operands))
    return _join_sections(f"Usage:  docker {' '.join(usage)}", syntax.summary, options)


def _format_commands(group: Group) -> str:
    summaries = ((name, syntax.summary) for name, syntax in group.commands.items())
    return _format_section("Commands", sorted(summaries))


def _format_options(flags: FlagSet) -> str:
    supported = (flag for _, flag in sorted(flags.by_name.items()) if flag.supported)
    return _format_section("Options", ((_format_flag(flag), flag.help) for flag in supported))


def _format_flag(flag: Flag) -> str:
    shorthand = f"-{flag.shorthand}," if flag.shorthand else ""
    return f"{shorthand:3} --{flag.name}{_VALUE_NAMES[flag.kind]}"


def _format_section(title: str, entries: Iterable[tuple[str, str]]) -> str:
    """Format terms and their descriptions in two columns; return "" if there are none."""
    rows = list(entries)
    width = max((len(term) for term, _ in rows), default=0)
    lines = [f"  {term:{width}}   {text}".rstrip() for term, text in rows]
    return "\n".join([f"{title}:", *lines]) if rows else ""


def _join_sections(*sections: str) -> str:
    return "\n\n".join(filter(None, sections))
