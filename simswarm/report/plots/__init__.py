"""The plots of a single run, and of the measurements of many runs.

`timeline`, `gossip` and `topology` draw a single run, and `kinds` lists the plots of a trace by
name. `sample` and `band` draw the distribution of a measurement. All plots use `canvas` for their
axes, and `figure` for their style and output files.
"""
