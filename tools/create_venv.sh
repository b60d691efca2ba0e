#!/bin/sh
# Create a virtual environment with a supported Python, unless a usable one exists.
#
#   create_venv.sh DIRECTORY [PYTHON]
#
# DIRECTORY/.created changes only when the packages have to be installed again.
set -eu
venv=$1
wanted=${2:-}

# The minor versions of Python 3 with which simswarm is tested.
oldest=11
newest=15
# On other systems, common-expression-language has no wheels for Python 3.15, and would need Rust.
[ "$(uname -sm)" = "Linux x86_64" ] || newest=14

# is_supported PYTHON MODULE: this Python is recent enough, and has the module.
is_supported() {
  "$1" -c "import sys, $2; sys.exit(sys.version_info[:2] < (3, $oldest))" 2>/dev/null
}

is_newer_than_tested() {
  "$1" -c "import sys; sys.exit(sys.version_info[:2] <= (3, $newest))"
}

is_usable() {
  is_supported "$venv/bin/python" pip || return
  [ -z "$wanted" ] || [ "$("$wanted" --version 2>&1)" = "$("$venv/bin/python" --version)" ] || return
  # An environment contains absolute paths, so it breaks when the clone is moved.
  [ ! -f "$venv/.created" ] || [ "$(cat "$venv/.created")" = "$(pwd -P)" ]
}

# create PYTHON...: replace the environment, with the first tested interpreter or else a newer one.
create() {
  advice="install one from python.org or with your package manager"
  [ -z "$wanted" ] || advice="choose another PYTHON than $wanted"
  untested=
  for python; do
    if ! is_supported "$python" sys; then
      continue
    elif ! is_supported "$python" ensurepip; then
      advice="install that module (on Debian and Ubuntu, the package ${python##*/}-venv)"
    elif is_newer_than_tested "$python"; then
      untested=${untested:-$python}
    else
      "$python" -m venv --clear "$venv"
      return
    fi
  done
  if [ -z "$untested" ]; then
    echo "simswarm needs Python 3.$oldest or later with venv: $advice, or use uv as README.md shows." >&2
    exit 1
  fi
  echo "Trying $("$untested" --version); simswarm is tested with 3.$oldest to 3.$newest (to choose one: make PYTHON=python3.$newest)." >&2
  "$untested" -m venv --clear "$venv"
}

if ! is_usable; then
  if [ -n "$wanted" ]; then
    create "$wanted"
  else
    # Versioned names, newest first, including those of the next ten releases.
    set -- python3
    minor=$((newest + 10))
    while [ "$minor" -ge "$oldest" ]; do
      set -- "$@" "python3.$minor"
      minor=$((minor - 1))
    done
    create "$@"
  fi
fi
[ -f "$venv/.created" ] || pwd -P >"$venv/.created"
