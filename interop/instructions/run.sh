# No decision takes more instructions than bench/micro/instructions.json allows.
. "$(dirname "$0")/../lib.sh"

"$INTEROP_CACHE/tidegate-micro" micro --instructions > micro.log 2>&1 || fail "$(cat micro.log)"
pass "decisions stay within their instruction counts"
