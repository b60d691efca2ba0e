#!/bin/sh
# Turn this container's files into /out/disk.img. The argument names the image on standard input.
set -eu
exec >&2
ssh-keygen -q -t ed25519 -N '' -f /out/key
cp /out/key.pub /etc/ssh/key.pub
tar -c --one-file-system --exclude=./.dockerenv -C / . | tar -x -C /tree
echo '127.0.0.1 localhost' >/tree/etc/hosts

# Loading the image takes seconds here, and many minutes under emulation.
containerd --root /tree/var/lib/containerd --log-level error &
containerd=$!
timeout 120 sh -c 'until [ -S /run/containerd/containerd.sock ]; do sleep 1; done'
dockerd --bridge=none --iptables=false --ip6tables=false --ip-forward=false --log-level=error &
dockerd=$!
timeout 120 sh -c 'until docker info >/dev/null 2>&1; do sleep 1; done'
docker load --quiet
docker tag "$1" debian:forky # simswarm chooses the hosts' release by this name, but builds nothing.
kill $dockerd
wait $dockerd
kill $containerd
wait

mke2fs -q -t ext4 -d /tree /out/disk.img 20G
cp /boot/vmlinuz-* /out/kernel
cp /boot/initrd.img-* /out/initrd
chown --reference=/out /out/*
