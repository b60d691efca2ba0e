"""The endpoints of the Engine API, by kind of object. Each module has a table `ROUTES`."""
