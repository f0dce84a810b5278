# The dependencies obey deny.toml. Advisories need the network: run `cargo deny check advisories` for them.
. "$(dirname "$0")/../lib.sh"
cd "$repository"
expect "no banned crate, license or source" 'bans ok, licenses ok, sources ok' cargo-deny --offline check bans licenses sources
