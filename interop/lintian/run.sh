# The Debian package passes lintian, and its file modes do not depend on the builder's umask.
. "$(dirname "$0")/../lib.sh"

(umask 077; DEB_COMPRESSION=gzip DPKG_DEB_COMPRESSOR_LEVEL=1 quietly "$repository/packaging/build-deb" "$TIDEGATE_BIN" .)
dpkg-deb --contents tidegate_*.deb > contents.txt
expect "the root directory has mode 0755" '^drwxr-xr-x root/root .* \./$' cat contents.txt
if grep -Ev '^(drwxr-xr-x|-rw-r--r--) root/root|^-rwxr-xr-x root/root .* \./usr/bin/tidegate$' contents.txt; then
  fail "these files have unexpected modes or owners"
fi
pass "all files have standard modes"

lintian --allow-root --fail-on error tidegate_*.deb || fail "lintian reports errors"
pass "lintian reports no errors"

system_tests package
