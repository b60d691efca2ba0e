#!/bin/sh
# Create a virtual environment with a supported Python, unless a usable one exists.
#
#   create_venv.sh DIRECTORY [PYTHON]
#
# DIRECTORY/.created changes only when the packages have to be installed again.
set -eu
venv=$1
wanted=${2:-}

# is_supported PYTHON MODULE: the lock files have wheels for this Python, and it has the module.
is_supported() {
  "$1" -c "import sys, $2; sys.exit(not (3, 11) <= sys.version_info[:2] <= (3, 14))" 2>/dev/null
}

is_usable() {
  is_supported "$venv/bin/python" pip || return
  [ -z "$wanted" ] || [ "$("$wanted" --version 2>&1)" = "$("$venv/bin/python" --version)" ] || return
  # An environment contains absolute paths, so it breaks when the clone is moved.
  [ ! -f "$venv/.created" ] || [ "$(cat "$venv/.created")" = "$(pwd -P)" ]
}

# create PYTHON...: replace the environment, with the first of these interpreters that can.
create() {
  advice="install one from python.org or with your package manager"
  [ -z "$wanted" ] || advice="choose another PYTHON than $wanted"
  for python; do
    if is_supported "$python" ensurepip; then
      "$python" -m venv --clear "$venv"
      return
    elif is_supported "$python" sys; then
      advice="install that module (on Debian and Ubuntu, the package ${python##*/}-venv)"
    fi
  done
  echo "simswarm needs Python 3.11 to 3.14 with venv: $advice, or use uv as README.md shows." >&2
  exit 1
}

if ! is_usable; then
  if [ -n "$wanted" ]; then
    create "$wanted"
  else
    create python3 python3.14 python3.13 python3.12 python3.11
  fi
fi
[ -f "$venv/.created" ] || pwd -P >"$venv/.created"
