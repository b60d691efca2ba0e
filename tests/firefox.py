"""Drive Firefox over Marionette, its own protocol. Playwright needs commands that the ESR lacks."""

from __future__ import annotations

import json
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager

from tests.browsers import skip_without_browser

TIMEOUT_SECONDS = 120
ENTER = "\ue007"


def wait_for(read):
    """Return the first true value of `read`."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not (value := read()):
        assert time.monotonic() < deadline, "Firefox has not reached the expected state"
        time.sleep(0.05)
    return value


class Firefox:
    """A session with one tab. Each message is its length, a colon and JSON."""

    def __init__(self, stream):
        self._stream = stream
        self._receive()  # the greeting
        self.send("NewSession")

    def _receive(self):
        digits = b""
        while (byte := self._stream.read(1)) not in (b":", b""):
            digits += byte
        return json.loads(self._stream.read(int(digits)))

    def send(self, command, **parameters):
        message = json.dumps([0, 0, f"WebDriver:{command}", parameters]).encode()
        self._stream.write(b"%d:%s" % (len(message), message))
        self._stream.flush()
        _, _, error, result = self._receive()
        assert error is None, error
        return result

    def evaluate(self, expression, *arguments):
        return self.send("ExecuteScript", script=f"return {expression}", args=arguments)["value"]

    def resize(self, width, height):
        """Set the size of the page, without the browser's own bars."""
        bars = self.evaluate("[outerWidth - innerWidth, outerHeight - innerHeight]")
        self.send("SetWindowRect", width=width + bars[0], height=height + bars[1])

    def find(self, selector, text=""):
        """Wait for an element that contains a text, and return its id."""
        first = "[...document.querySelectorAll(arguments[0])]"
        first += ".find((element) => element.textContent.includes(arguments[1]))"
        [id] = wait_for(lambda: self.evaluate(first, selector, text)).values()
        return id

    def click(self, selector, text=""):
        self.send("ElementClick", id=self.find(selector, text))

    def type(self, selector, keys):
        self.send("ElementSendKeys", id=self.find(selector), text=keys)


@contextmanager
def open_firefox(profile):
    """Launch Firefox. If it is missing, skip the test, unless a browser is required."""
    path = shutil.which("firefox-esr") or shutil.which("firefox")
    if path is None:
        skip_without_browser("firefox-esr")
    (profile / "user.js").write_text('user_pref("marionette.port", 0);\n')
    port_file = profile / "MarionetteActivePort"
    command = [path, "--headless", "--marionette", "--no-remote", "--profile", profile]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            port = int(wait_for(lambda: port_file.exists() and port_file.read_text()))
            connection = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
            with connection, connection.makefile("rwb") as stream:
                yield Firefox(stream)
        finally:
            process.terminate()
