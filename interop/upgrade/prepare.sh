# Builds the previous release from git history, unless INTEROP_OLD_BINARY names a build of it.
commit=982a3aa7af8489b18fbbc8095a9b384c704dba05
old=${INTEROP_OLD_BINARY:-$INTEROP_CACHE/$commit/target/release/tidegate}
if [ -z "${INTEROP_OLD_BINARY:-}" ] && [ ! -x "$old" ]; then
  git -C ../.. archive --prefix="$commit/" --output="$INTEROP_CACHE/source.tar" $commit ||
    { echo "fetch the full git history, or set INTEROP_OLD_BINARY" >&2; exit 1; }
  tar -xf "$INTEROP_CACHE/source.tar" -C "$INTEROP_CACHE"
  (cd "$INTEROP_CACHE/$commit" && cargo build --release --locked --package tidegate --target-dir target)
fi
[[ $old = /* && -x $old ]] || { echo "INTEROP_OLD_BINARY must be the absolute path of an executable: $old" >&2; exit 1; }
ln -sf "$old" "$INTEROP_CACHE/tidegate"
