//! The file of `auth.providers`: TOML, the same on every node. An admin token alone cannot make a node trust or contact a host.

use std::path::{Path, PathBuf};

use ipnet::IpNet;
use serde::Deserialize;
use tidegate_http::{Guard, Url};
use tidegate_platform::Vfs;

const BYTES_MAX: u64 = 1024 * 1024;

/// The identity providers of a node.
#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderFile {
    #[serde(default)]
    allow: Vec<String>,
    #[serde(skip)]
    pub(crate) networks: Vec<IpNet>,
    pub(crate) ca: Option<PathBuf>,
    #[serde(default, rename = "provider")]
    pub(crate) providers: Vec<Provider>,
}

/// One provider.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Provider {
    /// Its URL, exactly as in the claim `iss`.
    pub issuer: String,
    /// The client with which people log in. A provider of CI tokens has none.
    pub client_id: Option<String>,
    /// Only the console sends it.
    pub client_secret: Option<String>,
    /// Requested besides `openid`.
    #[serde(default)]
    pub scopes: Vec<String>,
}

impl Provider {
    /// The parameter `scope`.
    #[must_use]
    pub fn scope(&self) -> String {
        self.scopes.iter().filter(|scope| *scope != "openid").fold("openid".to_owned(), |all, scope| format!("{all} {scope}"))
    }
}

impl ProviderFile {
    /// Reads the file.
    ///
    /// # Errors
    /// The place and the rule. It never quotes a line, which may hold a secret.
    pub fn read(vfs: &dyn Vfs, path: &Path) -> Result<Self, String> {
        let name = path.display();
        let text = vfs.read_text(path, BYTES_MAX).map_err(|error| format!("{name}: cannot be read: {error}"))?;
        let mut file: Self = toml::from_str(&text).map_err(|error| {
            let line = text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n').count() + 1;
            format!("{name}:{line}: {}", error.message().replace('\n', " "))
        })?;
        file.networks = Guard::parse(&file.allow).map_err(|rule| format!("{name}: {rule}"))?.allowed;
        for (index, Provider { issuer, .. }) in file.providers.iter().enumerate() {
            let is_repeated = file.providers[..index].iter().any(|other| other.issuer == *issuer);
            if is_repeated
                || issuer.parse::<Url>().is_err()
                || issuer.contains(['#', '?'])
                || issuer.contains(char::is_whitespace)
            {
                return Err(format!(
                    "{name}: issuer {issuer:?} must be a URL like https://login.example.com, and be listed once"
                ));
            }
        }
        Ok(file)
    }
}
