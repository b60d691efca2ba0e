#!/bin/bash
# Install this checkout into a Python for Windows, and run that Python under Wine.
# Usage, in the root of the checkout: tools/wine.sh DIRECTORY ARGUMENT...
# Needs wine, wine64, binutils, micromamba and uv. DIRECTORY keeps the installation between runs.
set -euo pipefail
home=$(realpath -m "${1:?usage: tools/wine.sh DIRECTORY ARGUMENT...}")
shift
unset PYTHONPATH PYTHONDONTWRITEBYTECODE
export WINEPREFIX=$home/wine WINEDEBUG=-all LANG=C.UTF-8
# Digests depend on the math functions, so prefer Microsoft's C runtime to Wine's.
export WINEDLLOVERRIDES='mscoree,mshtml,winedbg.exe=;ucrtbase=n,b'

# Python 3.12 calls functions that Wine 8 lacks.
version=3.11
if [ ! -e "$home/ready" ]; then
  micromamba create --quiet --yes --prefix "$home/python" --platform win-64 \
    --channel conda-forge "python=$version"
  wine winecfg -v win10 </dev/null >/dev/null
  # Extensions written in Rust need this function, which Wine 8 has under an older name.
  printf 'LIBRARY bcryptprimitives.dll\nEXPORTS\nProcessPrng = advapi32.SystemFunction036\n' \
    >"$home/prng.def"
  ld -m i386pep --shared -e 0 "$home/prng.def" \
    -o "$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll"
  touch "$home/ready"
fi
uv pip install --quiet --target "$home/python/Lib/site-packages" --python-version "$version" \
  --python-platform windows --constraint requirements-test.lock \
  --reinstall-package simswarm '.[test,play]'

# Under Wine, Python can't start if a standard stream is a regular file.
wine "$home/python/python.exe" "$@" </dev/null 2>&1 | cat
