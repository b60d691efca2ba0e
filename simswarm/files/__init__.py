"""Safe access to user-supplied files, and YAML parsing with source positions for errors."""
