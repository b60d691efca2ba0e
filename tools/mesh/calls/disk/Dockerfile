# The files of the virtual machine: the image of a host, with Debian's kernel.
ARG BASE
FROM $BASE

# The kernel is only unpacked. Installing it would add udev and a large initrd, which boot slowly.
WORKDIR /tmp
RUN apt-get update \
 && apt-get install -y --no-install-recommends kmod \
 && apt-get download $(apt-cache depends --recurse --important linux-image-cloud-amd64 \
      | grep '^linux-.*[0-9].*cloud') \
 && for package in *.deb; do dpkg --extract "$package" /; done \
 && depmod "$(ls /lib/modules)" \
 && rm -r *.deb /var/lib/apt/lists/*
