"""Decodes saved files, so that tests find a secret even if it is Base64-encoded or compressed."""

import base64
import re
import zlib
from contextlib import suppress
from pathlib import Path

import simswarm


def decode_all(data: bytes) -> bytes:
    """Return the data, followed by everything that it contains in encoded or compressed form."""
    found = [data]
    with suppress(zlib.error):
        found.append(decode_all(zlib.decompress(data, wbits=47)))  # zlib or gzip
    for word in re.findall(rb"[A-Za-z0-9+/]{8,}={0,2}", data):
        with suppress(ValueError):
            found.append(decode_all(base64.b64decode(word)))
    return b"\n".join(found)


def replay_and_decode(recording: str, folder: Path) -> tuple[simswarm.Run, str]:
    """Replay a recording. Return the run, and the decoded text of the recording and its bundle."""
    run = simswarm.run(recording)
    assert f"x-digest: {run.digest}\n" in recording
    assert run.verdict == "pass"
    run.save(folder / "bundle")
    files = [path.read_bytes() for path in (folder / "bundle").rglob("*") if path.is_file()]
    return run, b"\n".join(map(decode_all, [recording.encode(), *files])).decode(errors="replace")
