"""Listen on the loopback interface, and serve the playground's page until cancellation."""

from __future__ import annotations

import asyncio
import secrets
import socket
from collections.abc import Callable, Sequence
from contextlib import aclosing

from simswarm.play.lessons import Lesson
from simswarm.play.playground import Playground
from simswarm.play.web.access import LOOPBACK, Access
from simswarm.play.web.app import PageApp
from simswarm.play.web.workspace import Workspace
from simswarm.serve.listener import Listener, build_http_config
from simswarm.swarm.base.errors import FailedPrecondition


async def serve_page(
    playground: Playground,
    *,
    port: int,
    lessons: Sequence[Lesson],
    opening_lesson: Lesson | None,
    on_ready: Callable[[str], None],
) -> None:
    """Serve the page until the task is cancelled.

    Args:
        playground: A playground whose context has been entered.
        port: The TCP port on 127.0.0.1, or 0 for any free port.
        lessons: The lessons from which the user can choose.
        opening_lesson: The lesson to start before the page is served.
        on_ready: A callback that receives the page's URL, which contains the access token.

    Raises:
        FailedPrecondition: The port can't be used.
        ScenarioError: The setup of the opening lesson has failed.
    """
    if opening_lesson is not None and opening_lesson not in lessons:
        # An address names its lesson, so a teacher's lesson replaces one with the same name.
        others = (lesson for lesson in lessons if lesson.name != opening_lesson.name)
        lessons = [opening_lesson, *others]
    with _listen(port) as listening:
        access = Access(port=listening.getsockname()[1], token=secrets.token_urlsafe(24))
        async with aclosing(Workspace(playground, lessons)) as workspace:
            if opening_lesson is not None:
                await workspace.start_lesson(opening_lesson)
            config = build_http_config(PageApp(workspace, access))
            listener = await Listener.start(listening, config)
            try:
                on_ready(access.url)
                await asyncio.Event().wait()
            finally:
                listener.close()


def _listen(port: int) -> socket.socket:
    try:
        listening = socket.create_server((LOOPBACK, port))
    except (OSError, OverflowError) as error:
        raise FailedPrecondition(
            f"can't listen on {LOOPBACK}:{port}: {error}; choose another port, or 0 for a free one"
        ) from None
    # Otherwise the body of a response waits 40 ms for the acknowledgement of its headers.
    listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listening
