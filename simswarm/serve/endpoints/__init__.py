"""The Engine API's request handlers, grouped by object type; each module exports `ROUTES`."""
