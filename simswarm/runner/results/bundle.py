"""Reads and writes run bundles: zip files that contain a run's scenario, trace and result, and
nothing executable.

    scenario.lock.yaml   the scenario with every default, stack and random choice written out
    trace.ndjson.gz      the trace, one JSON object a line
    views/               summaries of state every so often, for seeking
    result.json          the result
    meta.json            versions, digests, checksums, and what the run was asked to do

Invariants:
    I1. Equal runs give equal files, except `result.json` and `meta.json`, which hold the timing.
    I2. Opening reads JSON, YAML and text, with a limit on what is unpacked; nothing is evaluated.

Not here: running again from a bundle (`cli/replay.py`).
"""

from __future__ import annotations

import errno
import io
import json
import lzma
import re
import shlex
import struct
import zipfile
import zlib
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from hashlib import sha256
from itertools import zip_longest
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import msgspec

from simswarm.files.userfiles import open_file, replacing, unpacked_lines
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.trace import TraceRecord, record_of
from simswarm.swarm.base.trace_schema import TraceSchemaError, check_fields
from simswarm.worlds.sim.trace_store import TraceStore

if TYPE_CHECKING:  # Reading a bundle shouldn't load the simulator.
    from simswarm.runner.results.result import Json

SUFFIX = ".swrun"
DEFAULT_FOLDER = Path(".simswarm/runs")
FORMAT = 1
LOCK, TRACE, RESULT, META = "scenario.lock.yaml", "trace.ndjson.gz", "result.json", "meta.json"
VIEWS = "views"
MAX_PARTS = 1_000
BASE_BYTES, MAX_RATIO = 16_000_000, 100
"""The parts of a bundle may have `BASE_BYTES` bytes and `MAX_RATIO` times the size of the bundle.
The trace counts as it is in the bundle, packed; `userfiles.py` limits what it unpacks to."""
UNREADABLE = (
    *(OSError, EOFError, ValueError, RuntimeError, struct.error, zlib.error, lzma.LZMAError),
    zipfile.BadZipFile,
)
"""Errors that a damaged or foreign zip may raise."""
_EPOCH = (1980, 1, 1, 0, 0, 0)
_VERSION = r"\A[0-9][0-9A-Za-z.+]{0,39}\Z"
_RUN_COMMAND = re.compile(r"""simswarm run (?:[\w@%+=:,./ -]|'[^']*'|"'"|\$'(?:[^'\\]|\\.)*')+""")
"""A command whose arguments are all quoted, so that a shell runs nothing else."""


class _MetaFields(msgspec.Struct):
    """The fields of `meta.json` that commands print or compute with."""

    format: int
    simswarm: Annotated[str, msgspec.Meta(pattern=_VERSION)] = "0"
    engine: int = 0
    command: str = ""
    live: bool = False
    load: float | None = None
    validation: str | None = None


class BundleError(ScenarioError):
    """The file is missing, damaged, or not a run bundle."""


def bundle_name(scenario: str, seed: int, digest: str) -> str:
    """Return `NAME-SEED-DIGEST.swrun`, with six digits of the digest."""
    return f"{scenario}-{seed}-{digest.removeprefix('sha256:')[:6]}{SUFFIX}"


def trace_lines(records: Iterable[TraceRecord]) -> Iterator[bytes]:
    """Return the trace as NDJSON lines."""
    for record in records:
        yield record.line() + b"\n"


def write_trace(path: Path, records: Iterable[TraceRecord]) -> None:
    """Write a trace as NDJSON; compressed if the name ends in `.gz`."""
    lines = trace_lines(records)
    with replacing(path) as file:
        file.writelines(_compress(lines) if path.suffix == ".gz" else lines)


def write_bundle(
    path: Path,
    *,
    lock: str,
    records: Sequence[TraceRecord],
    views: Sequence[Json],
    result: Json,
    meta: Json,
) -> None:
    """Write a bundle; an existing one is replaced atomically."""
    trace_hash = sha256()

    def hash_line(line: bytes) -> bytes:
        trace_hash.update(line)
        return line

    with replacing(path) as file, zipfile.ZipFile(file, "w") as archive:
        _put(archive, LOCK, lock.encode())
        with archive.open(_part(TRACE, zipfile.ZIP_STORED), "w") as trace:
            trace.writelines(_compress(map(hash_line, trace_lines(records))))
        for number, view in enumerate(views):
            _put(archive, f"views/{number:04d}.json", _json(view))
        index = [{"t": view["t"], "file": f"{at:04d}.json"} for at, view in enumerate(views)]
        _put(archive, "views/index.json", _json({"views": index}))
        _put(archive, RESULT, _json(result))
        checksums = _compute_checksums(lock, views, result) | {TRACE: trace_hash.hexdigest()}
        _put(archive, META, _json({"format": FORMAT, **meta, "checksums": checksums}))


def _compute_checksums(lock: str, views: Sequence[Json], result: Json) -> dict[str, str]:
    """Hash the content of parts, whatever the layout of their JSON."""
    claims = {key: value for key, value in result.items() if key not in ("timing", "bundle")}
    # The round trip turns all keys into strings, which sort the same after reading.
    parts = json.loads(json.dumps({LOCK: lock, VIEWS: views, RESULT: claims}))
    return {
        name: sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()
        for name, content in parts.items()
    }


def _put(archive: zipfile.ZipFile, name: str, data: bytes) -> None:
    archive.writestr(_part(name, zipfile.ZIP_DEFLATED), data)


def _part(name: str, compression: int) -> zipfile.ZipInfo:
    info = zipfile.ZipInfo(name, _EPOCH)
    info.compress_type = compression
    info.external_attr = 0o644 << 16
    return info


def _compress(lines: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the parts of a gzip file, without ever holding all lines."""
    packer = zlib.compressobj(6, wbits=16 + zlib.MAX_WBITS)
    yield from filter(None, map(packer.compress, lines))
    yield packer.flush()


def _json(value: Any) -> bytes:
    # With `indent`, the standard library falls back to an encoder in pure Python.
    return msgspec.json.format(json.dumps(value, ensure_ascii=False).encode(), indent=1) + b"\n"


class Bundle:
    """A bundle that was opened. Its trace stays packed, and is unpacked line by line."""

    def __init__(self, path: Path) -> None:
        """Open a bundle.

        Raises:
            BundleError: no such file, or it is no bundle.
        """
        self.path = path
        try:
            with open_file(path) as stream, zipfile.ZipFile(stream) as archive:
                max_bytes = BASE_BYTES + MAX_RATIO * stream.seek(0, io.SEEK_END)
                self._parts = _unpacked(archive, max_bytes)
        except FileNotFoundError:
            raise BundleError(f"{path}: there is no such file") from None
        except OSError as error:
            raise BundleError(f"{path}: {error.strerror or error}") from None
        except UNREADABLE as error:
            raise BundleError(f"{path}: not a run bundle ({error})") from None
        missing = [name for name in (LOCK, TRACE, RESULT, META) if name not in self._parts]
        if missing:
            raise BundleError(f"{path}: not a run bundle ({missing[0]} is missing)")
        try:
            msgspec.convert(self.meta, _MetaFields)
        except (msgspec.ValidationError, UnicodeError) as error:
            raise BundleError(f"{path}: {META} is damaged ({error})") from None
        if self.meta.get("format") != FORMAT:
            raise BundleError(f"{path}: a bundle of format {self.meta.get('format')}, not {FORMAT}")

    @property
    def lock(self) -> str:
        """The locked scenario."""
        return self._parts[LOCK].decode(errors="replace")

    @property
    def result(self) -> Json:
        """The result."""
        return self._object(RESULT)

    @property
    def meta(self) -> Json:
        """The versions, the digest and the options of the run."""
        return self._object(META)

    @property
    def command(self) -> str:
        """A command that repeats the run, and is safe to paste into a shell."""
        stored: str = self.meta.get("command", "")
        if stored.isprintable() and _RUN_COMMAND.fullmatch(stored):
            return stored
        return f"simswarm replay {shlex.quote(self.path.name)}"

    @property
    def views(self) -> list[Json]:
        """Summaries of state, in order of time."""
        names = sorted(name for name in self._parts if name.startswith("views/0"))
        return [self._object(name) for name in names]

    @cached_property
    def edited_parts(self) -> tuple[str, ...]:
        """The parts that don't match their checksums; empty if the bundle has no checksums.

        Checksums reveal an edit, but not a forger who computes new ones. Only a replay does that.
        """
        stored = self.meta.get("checksums")
        if not isinstance(stored, dict):
            return ()
        trace_hash = sha256()
        for line in self.lines():
            trace_hash.update(line + b"\n")
        found = _compute_checksums(self.lock, self.views, self.result)
        found[TRACE] = trace_hash.hexdigest()
        return tuple(name for name, checksum in found.items() if stored.get(name) != checksum)

    @property
    def integrity_problem(self) -> str | None:
        """The reason not to believe the stored verdicts, if there is one."""
        if not isinstance(self.meta.get("checksums"), dict):
            return "the bundle has no checksums (it was edited, or saved by an older simswarm)"
        if self.edited_parts:
            return f"{', '.join(self.edited_parts)} changed after the run"
        return None

    def lines(self) -> Iterator[bytes]:
        """Yield the lines of the trace.

        Raises:
            BundleError: the trace is damaged or too large.
        """
        try:
            for line in unpacked_lines(io.BytesIO(self._parts[TRACE])):
                yield line.rstrip(b"\n")
        except UNREADABLE as error:
            if isinstance(error, OSError) and error.errno == errno.EFBIG:
                raise BundleError(f"{self.path}: its trace is {error.strerror}") from None
            raise BundleError(f"{self.path}: its trace is damaged ({error})") from None

    def records(self) -> Iterator[Json]:
        """Yield the records of the trace as JSON objects.

        Raises:
            BundleError: the trace is damaged, or has a kind or field that is not declared.
        """
        for number, (_, record) in enumerate(self.pairs(), 1):
            names = [name for name in record if name not in ("t", "node", "kind")]
            try:
                check_fields(record["kind"], tuple(names))
            except TraceSchemaError as error:
                raise BundleError(
                    f"{self.path}: its trace is damaged, or from another version of simswarm "
                    f"(`simswarm trace` still prints it): record {number}: {error}"
                ) from None
            yield record

    def __iter__(self) -> Iterator[Json]:
        """Yield the records, from the first one in every loop."""
        return self.records()

    def trace(self) -> Sequence[TraceRecord]:
        """Return the records of the trace as the run had them, most of a long one in a file."""
        records = TraceStore()
        for record in self.records():
            t, node, kind = round(record.pop("t") * 1e9), record.pop("node"), record.pop("kind")
            fields = tuple(
                (name, tuple(value) if isinstance(value, list) else value)
                for name, value in record.items()
            )
            records.append(record_of(t, node, kind, fields))
        return records

    def pairs(self) -> Iterator[tuple[bytes, Json]]:
        """Yield every line of the trace with its record, whose kind and fields may be unknown.

        Raises:
            BundleError: the trace is damaged.
        """
        decode = msgspec.json.Decoder().decode
        for line in self.lines():
            try:
                record = decode(line)
            except (msgspec.DecodeError, RecursionError) as error:
                raise BundleError(f"{self.path}: its trace is damaged ({error})") from None
            if not _is_record(record):
                raise BundleError(f"{self.path}: its trace is damaged (no t, node and kind)")
            yield line, record

    def _object(self, name: str) -> Json:
        try:
            found = json.loads(self._parts[name])
        except (ValueError, RecursionError) as error:
            raise BundleError(f"{self.path}: {name} is damaged ({error})") from None
        if not isinstance(found, dict):
            raise BundleError(f"{self.path}: {name} is damaged")
        return found


def _unpacked(archive: zipfile.ZipFile, max_bytes: int) -> dict[str, bytes]:
    """Read the files of a bundle if they have a reasonable size; ignore others."""
    parts = [info for info in archive.infolist() if _is_part(info.filename)]
    total = sum(info.file_size for info in parts)
    if len(parts) > MAX_PARTS or total > max_bytes:
        limits = f"{MAX_PARTS:,} parts and {max_bytes:,} bytes"
        raise ValueError(f"too large: {len(parts):,} parts of {total:,} bytes, more than {limits}")
    if len({info.filename for info in parts}) < len(parts):
        raise ValueError("a part is there twice")
    if any(info.compress_type not in (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED) for info in parts):
        raise ValueError("a part is packed in a foreign way")
    return {info.filename: archive.read(info) for info in parts}


def _is_part(name: str) -> bool:
    return name in (LOCK, TRACE, RESULT, META) or name.startswith("views/")


def _is_record(record: Any) -> bool:
    return (
        isinstance(record, dict)
        and isinstance(record.get("t"), int | float)
        and isinstance(record.get("node"), str)
        and isinstance(record.get("kind"), str)
    )


def compare(a: Bundle, b: Bundle) -> Json:
    """Compare two bundles, outcome by outcome."""
    one, other = a.result, b.result
    expectations = [
        {entry["name"]: entry for entry in run.get("expectations", [])} for run in (one, other)
    ]
    services = [run.get("services", {}) for run in (one, other)]
    failed = [_failed_requests(run) for run in (one, other)]
    found: Json = {
        "digests": [one.get("digest"), other.get("digest")],
        "first_difference": first_difference(a, b),
        "verdicts": [one.get("verdict"), other.get("verdict")],
        "simulated_seconds": [one.get("simulated_seconds"), other.get("simulated_seconds")],
        "leader_changes": [_elections(one), _elections(other)],
        "expectations": _side_by_side(
            expectations, verdicts="verdict", measured="measured", partial="partial"
        ),
        "services": _side_by_side(services, running="running", image="image"),
        "failed_requests": {to: [run.get(to) for run in failed] for to in failed[0] | failed[1]},
    }
    # Runs with one digest can still differ: in their expectations, or by an edit.
    pairs = [found["digests"], found["verdicts"]]
    pairs += [row[key] for row in found["expectations"] for key in ("verdicts", "measured")]
    are_equal = found["first_difference"] is None and all(left == right for left, right in pairs)
    return {"identical": are_equal and not (a.edited_parts or b.edited_parts), **found}


def first_difference(a: Bundle, b: Bundle) -> Json | None:
    """Return the first record in which two traces differ, from each of them; None if they are
    equal. Times before t = 0 are compared from the first record on, since t = 0 itself depends on
    how long the swarm takes to form or to converge."""
    lead = None
    # Unknown kinds and fields are allowed, so that runs of different versions can be compared.
    traces = [(record for _, record in bundle.pairs()) for bundle in (a, b)]
    for number, (left, right) in enumerate(zip_longest(*traces), 1):
        is_equal = left == right
        if left is not None and right is not None and max(left["t"], right["t"]) < 0:
            lead = left["t"] - right["t"] if lead is None else lead
            is_in_step = round(left["t"] - right["t"] - lead, 9) == 0
            is_equal = is_in_step and left == {**right, "t": left["t"]}
        if not is_equal:
            times = [record["t"] for record in (left, right) if record is not None]
            return {"record": number, "t": min(times), "a": left, "b": right}
    return None


def _elections(result: Json) -> int:
    changes = result.get("raft", {}).get("leader_changes", [])
    return sum(change["at"] > 0 for change in changes)


def _failed_requests(result: Json) -> dict[str, int]:
    """Return the number of failed requests for each `to` of the flows."""
    failed: dict[str, int] = {}
    for flow in result.get("traffic", []):
        failed[flow["to"]] = failed.get(flow["to"], 0) + flow["failed"]
    return failed


def _side_by_side(runs: Sequence[Json], **fields: str) -> list[Json]:
    """Return a row for each name, with fields of both runs; what only one has is None in the
    other."""
    names = dict.fromkeys(name for run in runs for name in run)
    return [
        {"name": name}
        | {key: [run.get(name, {}).get(field) for run in runs] for key, field in fields.items()}
        for name in names
    ]
