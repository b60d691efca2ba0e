#!/bin/sh
# Give the Docker engine a Debian base image without a registry. Run it once, as root:
#
#     sh import-base.sh [RELEASE [MIRROR]]
#
# It needs debootstrap. DOCKER_HOST or DOCKER_CONTEXT chooses another engine.
set -eu
release=${1:-bookworm}
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

debootstrap --variant=minbase "$release" "$root" ${2:+"$2"} >/dev/null
rm -rf "$root"/var/cache/apt/archives/*.deb "$root"/var/lib/apt/lists/*
# Packages must not start their services while an image is built.
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
tar -C "$root" -c . | docker import - "debian:$release"
