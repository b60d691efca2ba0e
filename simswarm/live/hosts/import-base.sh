#!/bin/sh
# Give the Docker engine a Debian base image without a registry. Run it once, as root:
#
#     sh import-base.sh [RELEASE [MIRROR]]
#
# RELEASE is bookworm, trixie or forky. It needs debootstrap. DOCKER_HOST or DOCKER_CONTEXT chooses
# another engine. Set FROZEN_MIRROR=1 if the mirror is a snapshot, whose list of forky has expired:
# apt in the image then still checks signatures, but not their age.
set -eu
release=${1:-bookworm}
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

# The debootstrap of bookworm doesn't know forky, so that is reached by an upgrade. Either way, all
# packages are checked against Debian's keys.
first=$release
if [ "$release" = forky ]; then first=trixie; fi
debootstrap --force-check-gpg --variant=minbase "$first" "$root" ${2:+"$2"} >/dev/null
# Packages must not start their services while an image is built.
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
if [ "${FROZEN_MIRROR:-}" = 1 ]; then
  echo 'Acquire::Check-Valid-Until "false";' >"$root/etc/apt/apt.conf.d/frozen-mirror"
fi
if [ "$first" != "$release" ]; then
  sed -i "s/ $first / $release /" "$root/etc/apt/sources.list"
  DEBIAN_FRONTEND=noninteractive LC_ALL=C chroot "$root" sh -ec \
    'apt-get update --error-on=any; apt-get -y --no-install-recommends --autoremove dist-upgrade' \
    >/dev/null
fi
rm -rf "$root"/var/cache/apt/archives/*.deb "$root"/var/cache/apt/*.bin "$root"/var/lib/apt/lists/*
tar -C "$root" -c . | docker import - "debian:$release"
