"""Low-level handling of scenario files: file access, error messages, and `--set` paths."""
