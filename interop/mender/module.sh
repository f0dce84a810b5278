#!/bin/sh
# A Mender update module that installs one file into the device's data directory. A payload with the word "broken" does not start.
set -e
cd /var/lib/mender
case $1 in
  ArtifactInstall) cp installed previous; cp "$2/files/payload" installed; head -n 1 installed >> installations ;;
  # With "Yes", the client leaves the reboot to this module, which does nothing.
  NeedsArtifactReboot | SupportsRollback) echo Yes ;;
  ArtifactVerifyReboot) if grep -aq broken installed; then echo "the application does not start" >&2; exit 3; fi ;;
  # After an abort, the client calls this although nothing was installed.
  ArtifactRollback) [ ! -e previous ] || cp previous installed ;;
  Cleanup) rm -f previous ;;
esac
