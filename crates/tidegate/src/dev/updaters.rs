//! An example `curl` command for each updater protocol.

/// Protocol name, path and query, and extra `curl` arguments.
const LINES: [(&str, &str, &str); 9] = [
    ("hawkBit; the second poll has the update", "/desktop-app/controller/v1/d1", ""),
    (
        "Omaha",
        "/v1/update",
        r#" -d '<request><app appid="desktop-app" version="1.0.0" track="stable" machineid="d1"><updatecheck/></app></request>'"#,
    ),
    (
        "Omaha, JSON",
        "/service/update2/json",
        r#" -d '{"request":{"app":[{"appid":"desktop-app","version":"1.0.0","updatecheck":{}}]}}'"#,
    ),
    ("Cincinnati", "/v1/graph?stream=stable&basearch=x86_64&os_version=1.0.0&os_checksum=c0ffee&node_uuid=d1", ""),
    ("FleetLock", "/v1/pre-reboot", r#" -H 'fleet-lock-protocol: true' -d '{"client_params":{"group":"default","id":"d1"}}'"#),
    ("Sparkle", "/v1/appcast/desktop-app/stable.xml", ""),
    ("Tauri", "/v1/tauri/desktop-app/linux/x86_64/1.0.0", ""),
    ("Electron", "/v1/electron/desktop-app/stable/latest-linux.yml", ""),
    ("OpenFeature", "/ofrep/v1/evaluate/flags/desktop-app-1.1.0", r#" -d '{"context":{"targetingKey":"d1"}}'"#),
];

/// The commands for the device listener at `device`.
pub fn lines(device: &str) -> impl Iterator<Item = String> {
    LINES.iter().map(move |(name, path, more)| format!("curl -s 'http://{device}{path}'{more}  # {name}"))
}
