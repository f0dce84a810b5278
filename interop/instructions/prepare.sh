cargo build --release --locked --package tidegate-micro
cp "$INTEROP_CACHE/../../release/tidegate-micro" "$INTEROP_CACHE/"
