# Each quota of fleet state at its limit, under a memory cap. Needs root and memory cgroups.
. "$(dirname "$0")/../lib.sh"
system_tests quotas
