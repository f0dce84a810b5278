# mdBook builds the manual as a searchable site that has every page.
. "$(dirname "$0")/../lib.sh"

quietly mdbook build --dest-dir "$work/book" "$repository"
for page in $(cd "$repository/docs" && find . -name '*.md' ! -name SUMMARY.md); do
  [ -f "book/${page%.md}.html" ] || fail "docs/SUMMARY.md lacks $page"
done
pass "every page is in the book"
expect "the search finds a flag" max-unavailable sh -c 'grep -oh max-unavailable book/searchindex*.js | head -1'
