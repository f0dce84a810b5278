# Describes the API of the last release and of this tree as rustdoc JSON, each with its locked dependencies.
commit=c6ae0b768192297481b1a7a06cd0750dc684ea56

# describe SOURCES OUTPUT
describe() {
  # Both trees have the same package ids, so Cargo could take the output of one for that of the other.
  local packages=(--package=tidegate-{model,eligibility,proto,client}) target=$INTEROP_CACHE/target
  (
    cd "$1"
    cargo clean --quiet --locked --target-dir "$target" "${packages[@]}" --package=tidegate-platform
    RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS="-Z unstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow" \
      cargo doc --locked --lib --no-deps --target-dir "$target" "${packages[@]}"
  )
  mkdir -p "$2"
  mv "$target"/doc/*.json "$2"
}

if [ ! -d "$INTEROP_CACHE/$commit" ]; then
  git -C ../.. archive --prefix="$commit/" --output="$INTEROP_CACHE/source.tar" $commit || { echo "fetch the full git history" >&2; exit 1; }
  tar -xf "$INTEROP_CACHE/source.tar" -C "$INTEROP_CACHE"
fi
describe "$INTEROP_CACHE/$commit" "$INTEROP_CACHE/released"
describe ../.. "$INTEROP_CACHE/current"
