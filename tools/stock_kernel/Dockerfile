# The disk of a virtual machine as users have it: Debian's kernel, systemd, AppArmor and Docker.
ARG BASE=debian:trixie
FROM $BASE

RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      apparmor dbus docker-cli docker.io e2fsprogs initramfs-tools iproute2 kmod \
      systemd-sysv udev linux-image-cloud-amd64 \
 && rm -rf /var/lib/apt/lists/*

# QEMU's own network gives the machine 10.0.2.15, and forwards a port of loopback to its engine.
RUN printf '[Match]\nName=en*\n[Network]\nAddress=10.0.2.15/24\nGateway=10.0.2.2\n' \
      >/etc/systemd/network/qemu.network \
 && mkdir /etc/systemd/system/docker.service.d \
 && printf '[Service]\nTimeoutStartSec=0\nEnvironment="DOCKER_OPTS=%s"\n' \
      '--host=tcp://0.0.0.0:2375 --tls=false' >/etc/systemd/system/docker.service.d/tcp.conf \
 && systemctl enable systemd-networkd
