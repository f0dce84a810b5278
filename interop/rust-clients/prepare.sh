CARGO_PROFILE_DEV_DEBUG=0 cargo build --target-dir "$INTEROP_CACHE"
