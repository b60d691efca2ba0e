#!/bin/sh
# Write `disk.img`, `kernel` and `initrd` to /out, which must contain the compiled `server`.
# This runs in a container of the image that `Dockerfile` describes, with the sources in /tools.
set -eu

python3 -m compileall -q /tools
tar -c --one-file-system -C / . | tar -x -C /tree
install /out/server /tools/mesh/calls/disk/init /tree
mkdir /tree/lab
# Without upstream servers, Docker's resolver reports an unknown name at once.
: >/tree/etc/resolv.conf
mke2fs -q -t ext4 -O ^has_journal -d /tree /out/disk.img 2G

cp "$(find /boot /usr/lib/modules -name 'vmlinuz*' -type f | head -n 1)" /out/kernel

# The initrd only loads the drivers for the disk, and mounts the disk.
mkdir -p /initrd/dev /initrd/disk
cd /initrd
cp /usr/bin/busybox .
echo '#!/busybox sh' >init
modules=$(modprobe --set-version "$(ls /lib/modules)" --all --show-depends virtio_pci virtio_blk ext4)
for module in $(echo "$modules" | awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
  name=$(basename "$module" .xz)
  busybox xzcat "$module" >"$name"
  echo "/busybox insmod $name" >>init
done
cat >>init <<'END'
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 -o noatime /dev/vda /disk
exec /busybox switch_root /disk /init "$@"
END
chmod +x init
find . | busybox cpio -o -H newc >/out/initrd

chown --reference=/out /out/*
