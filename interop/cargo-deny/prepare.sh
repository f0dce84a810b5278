cargo fetch --locked
