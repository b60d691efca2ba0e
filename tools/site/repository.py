"""Find the address of the repository, to which the site and the playground link."""

import os


def find_repository() -> str | None:
    """Return the address that the publishing workflow has in its environment, or None."""
    server = os.environ.get("GITHUB_SERVER_URL")
    name = os.environ.get("GITHUB_REPOSITORY")
    return f"{server}/{name}" if server and name else None
