"""Implement `ssh` and `exit`, which switch the node on which a shell runs its commands.

The current node is an exported shell variable, so pipelines and `$(…)` inherit it. Only a shell
function can set a variable, so `ssh` evaluates the code that the program `plan_ssh` prints.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from contextlib import suppress

from simswarm.files.problems import did_you_mean
from simswarm.play.program import CommandError, Invocation
from simswarm.play.shell import HOSTNAME_FILES, MemoryFiles, Shell

NODE_VARIABLE = "SIMSWARM_NODE"
LOGOUT_VARIABLE = "__has_logged_out"
PLAN_PROGRAM = "__plan_ssh"
SSH_FAILURE = 255
_OPTIONS_WITH_VALUE = ("-i", "-l", "-o", "-p", "-F")

_LOGIN_FUNCTION = f"""__login() {{
    export {NODE_VARIABLE}="$1"; HOSTNAME="$1"
    {"; ".join(f'echo "$1" >| {path}' for path in HOSTNAME_FILES)}
    return "${{2:-0}}"
}}"""
"""`__login NODE [STATUS]` makes a node the current one, and returns the status."""
_EXECUTABLE = f"""#!/bin/bash
{_LOGIN_FUNCTION}
code=$(__plan_ssh "$@") || exit
case "$code" in
    "("*) eval "$code" ;;
    *) echo "ssh: to switch nodes in a script, run it with 'source'" >&2; exit {SSH_FAILURE} ;;
esac
"""
"""The `ssh` of a child shell, such as `bash setup.sh`, which inherits no functions."""
DEFINITIONS = f"""
printf %s {shlex.quote(_EXECUTABLE)} > /usr/bin/ssh; chmod +x /usr/bin/ssh
{_LOGIN_FUNCTION}
ssh() {{ local __code; __code=$(__plan_ssh "$@") && eval "$__code"; }}
exit() {{
    if [ "$BASH_SUBSHELL" = 0 ] && [ "${{#FUNCNAME[@]}}" = 1 ] && [ -n "$__previous_nodes" ]; then
        __login "${{__previous_nodes%% *}}"
        __previous_nodes="${{__previous_nodes#* }}"
        return "${{1:-0}}"
    fi
    [ -n "$__previous_nodes" ] || __has_logged_out=yes
    builtin exit "$@"
}}
"""
"""The shell code for `ssh` and `exit`. In a subshell or function, `exit` has its usual meaning."""


def format_login_script(node: str) -> str:
    """Return the shell code that makes a node the current one."""
    return (
        f"__has_logged_out=; __previous_nodes=${{__previous_nodes-}}; __login {shlex.quote(node)}"
    )


def write_hostname_files(files: MemoryFiles, node: str) -> None:
    """Put a node's name into `/etc/hostname` and its equivalent in `/proc`."""
    for path in HOSTNAME_FILES:
        with suppress(OSError):  # The user has filled the file system, or replaced the file.
            files.write(path, f"{node}\n".encode())


def has_logged_out(shell: Shell) -> bool:
    """Return True if a shell's last command logged out."""
    return bool(shell.get_variable(LOGOUT_VARIABLE))


async def plan_ssh(invocation: Invocation) -> int:
    """Print the shell code for `ssh [OPTIONS] [USER@]NODE [COMMAND…]`. Options are ignored."""
    words = _skip_options(invocation.arguments)
    if not words:
        raise CommandError("usage: ssh NODE [COMMAND…]", SSH_FAILURE)
    target = _find_node(invocation, words[0].rpartition("@")[2])
    _require_machine(invocation, target)
    invocation.report_target(target)
    node = shlex.quote(target)
    # Like the real ssh, join the words, and run stdin as a script if there are none.
    command = " ".join(_skip_options(words[1:]))
    command = command or (await invocation.read_input()).decode(errors="replace")
    if command:
        back = f"__login {shlex.quote(invocation.node)} $?"
        await invocation.print(f"(__login {node}; eval {shlex.quote(command)}); {back}")
    else:
        current = shlex.quote(f"{invocation.node} ")
        await invocation.print(f'__previous_nodes={current}"$__previous_nodes"; __login {node}')
    return 0


def _require_machine(invocation: Invocation, node: str) -> None:
    """Raise `CommandError` unless a node's machine runs. Its dockerd needn't."""
    runner = invocation.playground.session.runner
    boots = runner.simulation.actions.boots
    if node in runner.state.truth.frozen:
        error, hint = "Connection timed out", f"is frozen; `sim resume {node}` lets it continue"
    elif boots.is_booting(node):
        error, hint = "Connection refused", "is still booting"
    elif boots.is_powered_off(node):
        error, hint = "No route to host", f"is down; `sim restart {node}` starts it"
    else:
        return
    message = f"ssh: connect to host {node} port 22: {error}\nsimswarm: {node} {hint}"
    raise CommandError(message, SSH_FAILURE)


def _skip_options(words: Sequence[str]) -> Sequence[str]:
    while words and words[0].startswith("-"):
        words = words[2:] if words[0] in _OPTIONS_WITH_VALUE else words[1:]
    return words


def _find_node(invocation: Invocation, host: str) -> str:
    playground = invocation.playground
    if host in ("localhost", "127.0.0.1"):
        return invocation.node
    for node in playground.nodes:
        if host in (node, playground.session.addresses.get_ip(node)):
            return node
    hint = did_you_mean(host, playground.nodes) or f"the nodes are {', '.join(playground.nodes)}"
    raise CommandError(f"ssh: Could not resolve hostname {host}; {hint}", SSH_FAILURE)
