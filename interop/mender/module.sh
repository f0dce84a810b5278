#!/bin/sh
# A Mender update module that installs one file into the device's data directory. A payload with the word "broken" does not start.
# Under the name "one-way" it cannot roll back. A payload with the word "move" brings another mender.conf, and needs a restart of the client.
set -e
cd /var/lib/mender
case $1 in
  ArtifactInstall) cp installed previous; cp "$2/files/payload" installed; head -n 1 installed >> installations ;;
  # With "Yes", the client leaves the reboot to this module.
  NeedsArtifactReboot) echo Yes ;;
  ArtifactReboot) if grep -aq move installed; then mv next.conf /etc/mender/mender.conf; while [ -e "/proc/$PPID" ]; do sleep 0.1; done; fi ;;
  SupportsRollback) case $0 in */one-way) echo No ;; *) echo Yes ;; esac ;;
  ArtifactVerifyReboot) if grep -aq broken installed; then echo "the application does not start" >&2; exit 3; fi ;;
  # After an abort, the client calls this although nothing was installed.
  ArtifactRollback) [ ! -e previous ] || cp previous installed ;;
  Cleanup) rm -f previous ;;
esac
