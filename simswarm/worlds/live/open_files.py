"""Read and raise this process's limit on file descriptors."""

import contextlib
import resource


def get_open_files_limit() -> int:
    """Return the number of file descriptors that this process may have."""
    limit, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return 1 << 20 if limit == resource.RLIM_INFINITY else limit


def raise_open_files_limit() -> None:
    """Raise the soft limit on open files to the hard limit, if the system allows that."""
    with contextlib.suppress(ValueError, OSError):
        _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
