# The examples in shell, Python, Java, Go and C# run as docs/reference/other-languages.md says.
. "$(dirname "$0")/../lib.sh"
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_CLI_WORKLOAD_UPDATE_NOTIFY_DISABLE=true DOTNET_CLI_HOME=$INTEROP_CACHE GOCACHE=$INTEROP_CACHE/go
export PYTHONPATH=$INTEROP_CACHE/python
system_tests languages
