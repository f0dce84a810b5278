# mdBook builds the manual as a searchable site that has every page, and no broken link.
. "$(dirname "$0")/../lib.sh"

quietly mdbook build --dest-dir "$work/book" "$repository"
for page in $(cd "$repository/docs" && find . -name '*.md' ! -name SUMMARY.md); do
  [ -f "book/${page%.md}.html" ] || fail "docs/SUMMARY.md lacks $page"
done
pass "every page is in the book"
quietly python3 "$suite/check_links.py" book
pass "every local link and anchor exists"
expect "the search finds a flag" max-unavailable sh -c 'grep -oh max-unavailable book/searchindex*.js | head -1'
