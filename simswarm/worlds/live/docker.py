"""Run one node's containers on a real Docker engine.

Every container has labels (swarm, node, task, service, slot, image); a node process only lists,
observes and changes containers with its own swarm and node labels. Images are never pulled:
`PullImage` succeeds if the image is present. A container is on its task's networks
(`live/overlay/`).

Invariants:
    I1. Blocking calls run in a pool of `MAX_CALLS` threads; waiting for a container's health needs
        no thread. A cancelled command returns only when its call has ended.
    I2. The event stream is resumed where it broke, so that no exit is missed while the engine
        restarts.
    I3. No container gets extra privileges on the host unless the user has allowed it, regardless of
        where the request came from (`container_settings.py`).
    I4. A container's exit is reported once, and before the outcome of the command that stopped it.

Source: Docker Engine API 1.41; moby daemon/cluster/executor/container/controller.go (Start waits
for health; an unhealthy container is stopped, and its exit code decides how the task ends). Queues
and deadlines are implemented in `engine.py`, and reading logs in `logs.py`.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
import threading
from collections.abc import Awaitable, Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import docker
import requests
from docker import errors, types, utils
from docker.constants import MINIMUM_DOCKER_API_VERSION
from docker.context.config import get_current_context_name
from urllib3.exceptions import HTTPError

from simswarm.swarm.base.engine import (
    NON_ZERO_EXIT_TEXT,
    UNHEALTHY_TEXT,
    CallSecretDriver,
    CallVolumePlugin,
    ContainerConfig,
    ContainerDied,
    ContainerFile,
    ContainerHealthPending,
    ContainerInfo,
    ContainerUnhealthy,
    CreateContainer,
    Done,
    EngineCommand,
    EngineOutcome,
    Failed,
    HealthCheck,
    ListContainers,
    LogLine,
    PullImage,
    ReadLog,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.errors import Unavailable, Unsupported
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.trace.containers import ContainerAction
from simswarm.worlds.live.container_settings import ALLOW_FLAG, privileges
from simswarm.worlds.live.contexts import DEFAULT_CONTEXT, LOCAL_SOCKET, get_context_variables
from simswarm.worlds.live.docker_arguments import build_host_options, healthcheck, log_config, mount
from simswarm.worlds.live.engine import NO_PLUGINS_TEXT, QueuedEngine
from simswarm.worlds.live.logs import fetch_log_lines, read_log
from simswarm.worlds.live.memoryfiles import MemoryFiles
from simswarm.worlds.live.overlay.engine_networks import ContainerNetworks
from simswarm.worlds.live.ssh import SshAdapter
from simswarm.worlds.sim.machine.containers import EngineSink

MAX_CALLS = 8
"""Maximum number of concurrent calls of one node to the engine."""
CALL_TIMEOUT_SECONDS = 100
"""The timeout of one API call, which is shorter than a command's deadline.

A stop call additionally gets the container's grace period.
"""

SWARM = "simswarm.swarm"
NODE = "simswarm.swarm.node"
TASK = "simswarm.task"
SERVICE = "simswarm.service"
SLOT = "simswarm.slot"
IMAGE = "simswarm.image"
CHECKED = "simswarm.checked"
_CONNECTION_ERRORS = (requests.RequestException, HTTPError, ConnectionError)
_ACTIONS: dict[str, ContainerAction] = {
    "create": "create",
    "start": "start",
    "die": "die",
    "stop": "stop",
    "destroy": "remove",
}


def get_docker_environment(context: str | None) -> Mapping[str, str]:
    """Return the variables that select a context's engine; None selects it as the docker CLI does.

    Raises:
        Unavailable: The context does not exist.
    """
    if context is None and not os.environ.get("DOCKER_HOST"):
        context = os.environ.get("DOCKER_CONTEXT") or get_current_context_name()
    return get_context_variables(context or DEFAULT_CONTEXT)


def connect(
    environment: Mapping[str, str] | None = None, first_seconds: float = CALL_TIMEOUT_SECONDS
) -> Any:
    """Connect to the engine of `DOCKER_HOST`, or to the local socket.

    Raises:
        Unavailable: The engine is unreachable, or its first response exceeds `first_seconds`.
    """
    try:
        with contextlib.ExitStack() as on_error:
            client = _create_api_client(environment or get_context_variables(DEFAULT_CONTEXT))
            on_error.callback(client.close)
            client.trust_env = False  # REQUESTS_CA_BUNDLE would replace the engine's own CA.
            client.timeout = first_seconds
            # The SDK has no setter for the version, and a second client would log in again.
            client._version = client.version(api_version=False)["ApiVersion"]
            client.timeout = CALL_TIMEOUT_SECONDS
            on_error.pop_all()
    except requests.Timeout:
        raise Unavailable(f"no Docker engine: no response within {first_seconds:g} s") from None
    except (errors.DockerException, OSError, *_CONNECTION_ERRORS) as error:
        raise Unavailable(f"no Docker engine: {error}") from None
    return client


def _build_tls_config(variables: Mapping[str, str]) -> Any:
    """Return the TLS settings, or False. As for Docker's client, each of the files is optional."""
    if "DOCKER_TLS_VERIFY" not in variables or variables["DOCKER_HOST"].startswith("unix://"):
        return False
    folder = variables["DOCKER_CERT_PATH"]
    ca, *pair = (os.path.join(folder, f"{name}.pem") for name in ("ca", "cert", "key"))
    return docker.tls.TLSConfig(
        client_cert=tuple(pair) if all(map(os.path.isfile, pair)) else None,
        ca_cert=ca if os.path.isfile(ca) else None,
        verify=bool(variables["DOCKER_TLS_VERIFY"]),
    )


def _create_api_client(variables: Mapping[str, str]) -> Any:
    url = variables.get("DOCKER_HOST", LOCAL_SOCKET)
    if not url.startswith("ssh://"):
        _probe_unix_socket(utils.parse_host(url))
        return docker.APIClient(url, MINIMUM_DOCKER_API_VERSION, tls=_build_tls_config(variables))
    # To the SDK, the connection is a Unix socket; its own SSH transport needs another library.
    client = docker.APIClient(LOCAL_SOCKET, MINIMUM_DOCKER_API_VERSION)
    client.mount("http+docker://", SshAdapter(url))
    return client


def _probe_unix_socket(url: str) -> None:
    """Try to connect to a Unix socket first, because the SDK leaks a socket if that fails.

    Raises:
        OSError: The connection failed.
    """
    scheme, _, path = url.partition("://")
    if scheme in ("unix", "http+unix"):
        with socket.socket(socket.AF_UNIX) as probe:
            try:
                probe.connect(path)
            except OSError as error:
                raise OSError(f"{path}: {error.strerror}") from None


def has_image(client: Any, image: str) -> bool:
    """Return True if the image is present in the engine."""
    try:
        client.inspect_image(image)
    except (errors.ImageNotFound, errors.APIError):
        return False
    return True


def build_label_filter(swarm: str, node: str | None = None) -> dict[str, list[str]]:
    """Return the label filter for a swarm's containers, or for those of one node."""
    labels = [f"{SWARM}={swarm}"]
    if node is not None:
        labels.append(f"{NODE}={node}")
    return {"label": labels}


class DockerEngine(QueuedEngine):
    """Executes one node's container commands on a real Docker engine."""

    def __init__(self, client: Any, swarm: str, node: str) -> None:
        super().__init__()
        self.client = client
        """The Docker SDK client."""
        self._swarm = swarm
        self._node = node
        self._allows_privileges = False
        self._files = MemoryFiles(swarm, node)
        self._pool = ThreadPoolExecutor(MAX_CALLS, thread_name_prefix="docker")
        self._stream: _EventStream | None = None
        self._starting: dict[str, asyncio.Future[EngineOutcome]] = {}
        self._containers_with_reported_exit: set[str] = set()
        self._cpus: int = 0
        self.networks_of: Callable[[str], Awaitable[ContainerNetworks]] = (
            _get_empty_container_networks
        )
        """A callback that waits for a task's networks to be ready and returns them."""

    async def open(self, sink: EngineSink) -> None:
        """Connect to the engine and start to read its events."""
        await super().open(sink)
        info = await self._call_in_thread(self.client.info)
        self._cpus = info["NCPU"]
        self._stream = _EventStream(self.client, build_label_filter(self._swarm, self._node))
        self._stream.begin(asyncio.get_running_loop(), self._on_event)

    def allow_privileges(self, *, allowed: bool) -> None:
        """Allow or forbid new containers that have extra privileges on the host."""
        self._allows_privileges = allowed

    async def close(self) -> None:
        """Cancel all commands and stop reading events; containers keep running."""
        await super().close()
        if self._stream is not None:
            self._stream.end()
        self._pool.shutdown(wait=False, cancel_futures=True)

    async def run(self, command: EngineCommand) -> EngineOutcome:
        try:
            match command:
                case PullImage(image):
                    return await self._pull_image(image)
                case CreateContainer(config):
                    return await self._create_container(config)
                case StartContainer(container, task, files):
                    return await self._start_container(container, task, files)
                case StopContainer(container, task, grace):
                    return await self._stop_container(container, task, grace)
                case RemoveContainer(container, task):
                    return await self._remove_container(container, task)
                case ListContainers():
                    return await self._list_containers()
                case ReadLog():
                    return await read_log(command, self._fetch_log, self.report_event)
                case CallVolumePlugin() | CallSecretDriver():
                    return Failed(NO_PLUGINS_TEXT)
        except (Unavailable, Unsupported) as error:
            return Failed(error.message)
        except errors.NotFound as error:
            return Failed(_format_engine_error(error), missing=True)
        except errors.APIError as error:
            return Failed(_format_engine_error(error))
        except (requests.RequestException, errors.DockerException) as error:
            return Failed(f"can't connect to the Docker engine: {error}", temporary=True)

    # ── commands ─────────────────────────────────────────────────────────────────────────────

    async def _pull_image(self, image: str) -> EngineOutcome:
        try:
            await self._call_in_thread(self.client.inspect_image, image)
        except errors.ImageNotFound:
            return Failed(f"No such image: {image}", missing=True)
        return Done()

    async def _create_container(self, config: ContainerConfig) -> EngineOutcome:
        requested = privileges(config.options, config.mounts)
        if requested and not self._allows_privileges:
            return Failed(
                f"privileged container settings are not allowed without simswarm live run "
                f"{ALLOW_FLAG}: {', '.join(requested)}"
            )
        try:
            mounts = [
                types.Mount(target, source, type="bind", read_only=True)
                for source, target in self._files.write(config.task, config.files)
            ]
        except (Unavailable, OSError) as error:
            return Failed(f"can't write the container's secrets and configs: {error}")
        networks = await self.networks_of(config.task)
        host = self.client.create_host_config(
            mounts=[*map(mount, config.mounts), *mounts] or None,
            log_config=log_config(config),
            **build_host_options(networks.with_node_dns_server(config.options)),
            **networks.build_host_arguments(),
            mem_limit=config.memory_bytes or None,
            nano_cpus=min(config.nano_cpus, self._cpus * 1_000_000_000) or None,
        )
        try:
            created = await self._call_in_thread(
                self.client.create_container,
                image=config.image,
                name=config.name,
                entrypoint=list(config.command) or None,
                command=list(config.args) or None,
                environment=list(config.env) or None,
                hostname=config.hostname or None,
                labels={**dict(config.labels), **await self._build_labels(config)},
                healthcheck=healthcheck(config.health),
                user=config.options.user or None,
                working_dir=config.options.directory or None,
                tty=config.options.tty,
                stdin_open=config.options.open_stdin,
                stop_signal=config.stop_signal or None,
                use_config_proxy=False,  # The user's proxy settings may contain a password.
                host_config=host,
                **networks.build_create_arguments(self.client),
            )
        except errors.ImageNotFound:
            return Failed(f"No such image: {config.image}", missing=True)
        except errors.APIError as error:
            if error.status_code != 409:
                raise
            return await self._adopt_existing_container(config, error)
        return Done(container=created["Id"])

    async def _adopt_existing_container(
        self, config: ContainerConfig, error: errors.APIError
    ) -> EngineOutcome:
        """Resolve a name conflict: reuse the container if it belongs to this task, otherwise fail.

        Such a container exists if the node crashed after creating it, but before recording that.
        """
        details = await self._call_in_thread(self.client.inspect_container, config.name)
        labels = details["Config"]["Labels"]
        is_own = labels.get(SWARM) == self._swarm and labels.get(NODE) == self._node
        if is_own and labels.get(TASK) == config.task:
            return Done(container=details["Id"])
        return Failed(_format_engine_error(error))

    async def _start_container(
        self, container: str, task: str, files: tuple[ContainerFile, ...]
    ) -> EngineOutcome:
        before = await self._inspect_container_state(container)
        if before["Status"] in ("exited", "dead"):  # A container runs only once.
            code = before["ExitCode"]
            return Failed(f"{NON_ZERO_EXIT_TEXT} ({code})", exit_code=code)
        if before["Status"] == "created":
            try:
                list(self._files.write(task, files))  # The files are mounted at start.
            except (Unavailable, OSError) as error:
                return Failed(f"can't write the container's secrets and configs: {error}")
            networks = await self.networks_of(task)
            await self._call_in_thread(networks.connect_remaining_networks, self.client, container)
        health_result: asyncio.Future[EngineOutcome] = asyncio.get_running_loop().create_future()
        self._starting[container] = health_result
        try:
            try:
                await self._call_in_thread(self.client.start, container)
            except errors.APIError as error:
                return await self._build_start_failure(container, error)
            state = await self._inspect_container_state(container)
            health = state.get("Health", {}).get("Status", "none")
            if health not in ("none", "healthy"):
                self.sink.on_engine_event(ContainerHealthPending(container, task, state["Pid"]))
                outcome = await health_result
                if isinstance(outcome, Failed):
                    return outcome
            return Done(container=container, pid=state["Pid"])
        finally:
            del self._starting[container]

    async def _inspect_container_state(self, container: str) -> dict[str, Any]:
        details = await self._call_in_thread(self.client.inspect_container, container)
        state: dict[str, Any] = details["State"]
        return state

    async def _build_start_failure(self, container: str, error: errors.APIError) -> EngineOutcome:
        state = await self._inspect_container_state(container)
        return Failed(_format_engine_error(error), exit_code=state["ExitCode"])

    async def _stop_container(self, container: str, task: str, grace: Duration) -> EngineOutcome:
        seconds = -(-grace // SECOND)
        await self._call_in_thread(self.client.stop, container, timeout=seconds)
        if container not in self._containers_with_reported_exit:
            # Events use another connection, so the response can overtake the `die` event (I4).
            state = await self._inspect_container_state(container)
            if state["Status"] in ("exited", "dead"):
                self._report_exit(container, task, state["ExitCode"])
        return Done(container=container)

    async def _remove_container(self, container: str, task: str) -> EngineOutcome:
        try:
            await self._call_in_thread(self.client.remove_container, container, v=True, force=True)
        except errors.APIError as error:
            if error.status_code != 409:  # 409: it is being removed already.
                raise
        self._files.delete(task)
        return Done(container=container)

    async def _list_containers(self) -> EngineOutcome:
        filters = build_label_filter(self._swarm, self._node)
        listed = await self._call_in_thread(self.client.containers, all=True, filters=filters)
        infos = []
        for entry in listed:
            with contextlib.suppress(errors.NotFound):
                details = await self._call_in_thread(self.client.inspect_container, entry["Id"])
                infos.append(_parse_container_info(details))
        return Done(containers=tuple(sorted(infos, key=lambda info: info.container)))

    async def _fetch_log(self, command: ReadLog) -> tuple[list[LogLine], bool]:
        """Return a container's log lines, and whether it had exited before they were read."""
        state = await self._inspect_container_state(command.container)
        lines: list[LogLine] = await self._call_in_thread(fetch_log_lines, self.client, command)
        return lines, state["Status"] in ("exited", "dead")

    # ── events ───────────────────────────────────────────────────────────────────────────────

    def _on_event(self, event: dict[str, Any]) -> None:
        action: str = event["Action"]
        actor = event["Actor"]
        container = actor["ID"]
        labels = actor["Attributes"]
        config = _config_from_labels(labels)
        if action in _ACTIONS:
            code = int(labels.get("exitCode", 0)) if action == "die" else None
            self.sink.record_engine_action(_ACTIONS[action], config, code)
            if code is not None:
                error = f"{NON_ZERO_EXIT_TEXT} ({code})"
                self._resolve_pending_start(container, Failed(error, exit_code=code))
                self._report_exit(container, config.task, code)
            elif action == "destroy":
                self._containers_with_reported_exit.discard(container)
        elif action == "kill" and labels.get("signal") == "9":
            self.sink.record_engine_action("kill", config, None)
        elif action == "health_status: healthy":
            self.sink.record_health_result(config, healthy=True)
            self._resolve_pending_start(container, Done(container=container))
        elif action == "health_status: unhealthy":
            self.sink.record_health_result(config, healthy=False)
            if container in self._starting:
                self._resolve_pending_start(container, Failed(UNHEALTHY_TEXT))
            else:
                self.report_event(ContainerUnhealthy(container, config.task))

    def _report_exit(self, container: str, task: str, exit_code: int) -> None:
        if container not in self._containers_with_reported_exit:
            self._containers_with_reported_exit.add(container)
            self.report_event(ContainerDied(container, task, exit_code))

    def _resolve_pending_start(self, container: str, outcome: EngineOutcome) -> None:
        health_result = self._starting.get(container)
        if health_result is not None and not health_result.done():
            health_result.set_result(outcome)

    # ── helpers ──────────────────────────────────────────────────────────────────────────────

    async def _call_in_thread(self, call: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        """Run a blocking call in the thread pool; if cancelled, wait for it to finish (I1)."""
        loop = asyncio.get_running_loop()
        running = loop.run_in_executor(self._pool, lambda: call(*args, **kwargs))
        try:
            return await asyncio.shield(running)
        except asyncio.CancelledError:
            await asyncio.wait([running])
            if not running.cancelled():
                # Retrieve the exception: otherwise asyncio reports it as unhandled.
                running.exception()
            raise

    async def _build_labels(self, config: ContainerConfig) -> dict[str, str]:
        test = config.health.test if config.health else ()
        if not test:
            image = await self._call_in_thread(self.client.inspect_image, config.image)
            test = tuple((image["Config"].get("Healthcheck") or {}).get("Test") or ())
        return {
            SWARM: self._swarm,
            NODE: self._node,
            TASK: config.task,
            SERVICE: config.service,
            SLOT: "" if config.slot is None else str(config.slot),
            IMAGE: config.image,
            CHECKED: "yes" if test and not HealthCheck(test).is_off else "",
        }


class _EventStream:
    """Reads the engine's events in a thread and passes them to the event loop."""

    def __init__(self, client: Any, filters: dict[str, list[str]]) -> None:
        self._client = client
        self._filters = {**filters, "type": ["container"]}
        self._open: Any = None
        self._ended = threading.Event()
        self._since: str | None = None

    def begin(
        self, loop: asyncio.AbstractEventLoop, handler: Callable[[dict[str, Any]], None]
    ) -> None:
        """Open the stream, then read it in the background."""
        self._open = self._open_event_stream()
        reader = threading.Thread(
            target=self._read_events, args=(loop, handler), name="docker-events", daemon=True
        )
        reader.start()

    def end(self) -> None:
        """Close the stream."""
        self._ended.set()
        if self._open is not None:
            with contextlib.suppress(Exception):  # The stream may be closing by itself.
                self._open.close()

    def _open_event_stream(self) -> Any:
        return self._client.events(decode=True, since=self._since, filters=self._filters)

    def _read_events(
        self, loop: asyncio.AbstractEventLoop, handler: Callable[[dict[str, Any]], None]
    ) -> None:
        while not self._ended.is_set():
            try:
                if self._open is None:
                    self._open = self._open_event_stream()
                for event in self._open:
                    stamp = event["timeNano"] + 1
                    self._since = f"{stamp // SECOND}.{stamp % SECOND:09d}"
                    loop.call_soon_threadsafe(handler, event)
            except (requests.RequestException, errors.DockerException, OSError, ValueError):
                pass
            except RuntimeError:  # The event loop has been closed.
                return
            finally:
                self._close_socket()
            self._ended.wait(0.5)

    def _close_socket(self) -> None:
        """Close the socket; the library's `close` only shuts it down."""
        stream = self._open
        self._open = None
        response = getattr(stream, "_response", None)
        if response is not None:
            with contextlib.suppress(Exception):  # It may be broken already.
                response.close()


async def _get_empty_container_networks(task: str) -> ContainerNetworks:
    return ContainerNetworks()


@contextlib.contextmanager
def translate_engine_errors() -> Iterator[None]:
    """Convert exceptions from the Docker SDK to `Unavailable`."""
    try:
        yield
    except errors.APIError as error:
        raise Unavailable(
            f"the Docker engine refused the request: {_format_engine_error(error)}"
        ) from None
    except (errors.DockerException, *_CONNECTION_ERRORS) as error:
        raise Unavailable(f"can't connect to the Docker engine: {error}") from None


def _config_from_labels(labels: Mapping[str, str]) -> ContainerConfig:
    """Reconstruct a partial container configuration from the container's labels."""
    slot = labels.get(SLOT)
    return ContainerConfig(
        name="",
        image=labels.get(IMAGE, ""),
        task=labels.get(TASK, ""),
        service=labels.get(SERVICE, ""),
        slot=int(slot) if slot else None,
        health=HealthCheck() if labels.get(CHECKED) else None,
    )


def _parse_container_info(details: dict[str, Any]) -> ContainerInfo:
    state = details["State"]
    health = state.get("Health", {}).get("Status", "none")
    never_ran = state["Status"] == "created"
    return ContainerInfo(
        container=details["Id"],
        task=details["Config"]["Labels"].get(TASK, ""),
        running=state["Running"],
        exit_code=None if state["Running"] or never_ran else state["ExitCode"],
        healthy=None if health == "none" else health == "healthy",
    )


def _format_engine_error(error: errors.APIError) -> str:
    return str(error.explanation or error)
