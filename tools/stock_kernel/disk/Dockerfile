# A machine as users have it: Debian's modular kernel, systemd, AppArmor, ufw, and Docker with the
# containerd image store.
ARG HOST
FROM $HOST AS host
FROM debian:forky

# A small initrd shortens the emulated boot.
RUN mkdir -p /etc/initramfs-tools/conf.d /usr/share/initramfs-tools/modules.d \
 && echo MODULES=list >/etc/initramfs-tools/conf.d/small \
 && printf 'virtio_pci\nvirtio_blk\next4\n' >/usr/share/initramfs-tools/modules.d/disk \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      apparmor busybox-static ca-certificates curl dbus docker-cli docker.io e2fsprogs \
      initramfs-tools iproute2 kmod libpam-systemd linux-image-amd64 linux-sysctl-defaults \
      nftables openssh-server procps python3-venv systemd-sysv udev ufw zstd \
 && apt-get clean

# QEMU's own network gives the machine 10.0.2.15, and forwards a port of loopback to its sshd.
RUN printf '[Match]\nName=en*\n[Network]\nAddress=10.0.2.15/24\nGateway=10.0.2.2\n' \
      >/etc/systemd/network/qemu.network \
 && systemctl enable systemd-networkd \
 && echo 'AuthorizedKeysFile /etc/ssh/key.pub' >/etc/ssh/sshd_config.d/key.conf \
 && echo '{"features": {"containerd-snapshotter": true}}' >/etc/docker/daemon.json \
 && useradd --create-home --groups docker --shell /bin/bash me

# With other versions of the libraries, simswarm would try to build another image for its hosts.
COPY --from=host /tmp/requirements.txt /tmp/pip.pem /tmp/
COPY clone /opt/clone
RUN python3 -m venv /opt/venv \
 && if [ -s /tmp/pip.pem ]; then export PIP_CERT=/tmp/pip.pem; fi \
 && /opt/venv/bin/pip install --no-cache-dir -c /tmp/requirements.txt -e '/opt/clone[live,serve]' \
 && python3 -m compileall -q /opt/clone/simswarm \
 && ln -s /opt/venv/bin/simswarm /usr/local/bin

COPY build.sh /opt/
COPY faults.yaml /home/me/
