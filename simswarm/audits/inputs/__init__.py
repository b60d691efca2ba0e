"""Reads the stacks of an audit and the cluster that they run on.

audit_input.py           the resulting value, which needs no file
reading.py               builds it from paths.py and options.py
untrusted.py             keeps a hostile stack from reading or revealing other files
stack_selection.py       turns arguments into stacks, and matches their older versions
stack_sharing.py         what several stacks get from each other
declarations.py          what a stack file declares for the audit
missing_input.py         the variables and files that a stack lacks, with placeholders.py
unset_constraints.py     fits the placeholders in constraints to a known cluster
assumed_cluster.py       the nodes that the user has not described, with cluster_settings.py
constraint_mistakes.py   the constraints that no node can satisfy
inspected_images.py      the settings of images on the local engine, with image_inspection.py
shared_files.py          the files that two versions of a stack both read
origin.py                the file that defines each service
own_names.py             which volumes and networks get the prefix of their stack
"""
