"""The Engine API's request handlers, grouped by object type and listed in `ROUTES`."""
