"""The records of a trace: one class for each kind, in one module for each group of kinds.

`record.py` has what all records share, and `kinds.py` finds and decodes the classes by their kind.

`docs/trace-format.md` is generated from the classes and their docstrings, which therefore use the
names of a trace file: the attribute `previous` is the field `from`, and None is null. After a
change, run `python -m tools.trace_format`.

Invariants:
    I1. A field that has its default value is absent from a trace file. The default is `UNSET` if
        the field may also be null. Like None, `UNSET` is false.
    I2. The order of the fields is part of the trace digest.
"""
