# A virtual machine for Grudge, with Debian 13 for the processor of its host. docs/containers.md says how to use it.
#
#   limactl start --name grudge docs/machines/lima.yaml
minimumLimaVersion: 2.0.0

base:
  - template:_images/debian-13

# Grudge makes the containers of its nodes itself.
containerd:
  system: false
  user: false

# The home folder is read-only. Runs belong on the machine's own disk, since nodes need its owners, links and fsync.
mounts:
  - location: "~"

provision:
  - mode: system
    script: |
      #!/bin/sh
      set -eu
      command -v pip >/dev/null && command -v iptables >/dev/null && exit
      apt-get update
      DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends curl iptables python3-pip

message: |
  In a folder below your home with Grudge's Debian package (on x86-64, its name ends in amd64.deb):
    limactl shell {{.Name}} sudo apt-get install ./grudge_*_arm64.deb
    limactl shell {{.Name}} sudo grudge doctor
