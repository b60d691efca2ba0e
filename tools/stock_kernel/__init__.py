"""Follow the guide to live runs in a virtual machine with a stock Debian."""
