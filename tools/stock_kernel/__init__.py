"""Run hosts in a virtual machine with the kernel, cgroups and AppArmor of a stock Debian."""
