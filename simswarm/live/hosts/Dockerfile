# A host: a container with its own Docker engine, which runs one node of a swarm.
# `image.py` builds this. The Debian release of the base chooses the version of Docker.
ARG BASE=debian:bookworm
FROM $BASE
# First, so that the layers of an interrupted build have it too.
LABEL simswarm.built=hosts

RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      docker.io $(apt-cache pkgnames docker-cli | grep -x docker-cli) \
      busybox-static ca-certificates e2fsprogs ethtool iproute2 iptables nftables procps \
      python3 python3-venv socat \
 && rm -rf /var/lib/apt/lists/*

# pip.pem is empty unless the user's pip needs certificates of its own, as behind a proxy.
COPY requirements.txt pip.pem /tmp/
RUN python3 -m venv /opt/simswarm \
 && if [ -s /tmp/pip.pem ]; then export PIP_CERT=/tmp/pip.pem; fi \
 && /opt/simswarm/bin/pip install --no-cache-dir --only-binary :all: -r /tmp/requirements.txt

# `guest/images.py` gives images a digest in the classic image store, which Engine 29 no longer
# uses by default. Unlike --storage-driver, this leaves dockerd the choice of a working driver.
RUN mkdir -p /etc/docker \
 && echo '{"features": {"containerd-snapshotter": false}}' >/etc/docker/daemon.json

# The larger part first: it changes less often.
COPY simswarm/swarm /opt/simswarm/src/simswarm/swarm
RUN python3 -m compileall -q /opt/simswarm/src
COPY simswarm /opt/simswarm/src/simswarm
RUN python3 -m compileall -q /opt/simswarm/src

ENV PYTHONPATH=/opt/simswarm/src
RUN /opt/simswarm/bin/python -m simswarm.worlds.live.guest.stub_image
CMD ["/opt/simswarm/bin/python", "-m", "simswarm.worlds.live.guest"]
