"""Distributes many runs over local worker processes or a Dask cluster.

`executor` starts or connects to the workers. `dask_jobs` fails jobs when their cluster is lost, and
`user_function` sends a user's own code to workers.
"""
