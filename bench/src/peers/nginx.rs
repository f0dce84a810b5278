//! Debian's nginx, serving a static file.

use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use tempfile::TempDir;
use tidegate_harness::ports::free_address;
use tidegate_harness::wait;
use tidegate_platform::KeyPair;

/// On Debian, it is not on an ordinary user's PATH.
const BINARY: &str = "/usr/sbin/nginx";

/// Whether it is installed.
pub fn is_installed() -> bool {
    std::path::Path::new(BINARY).exists()
}

/// A running server, stopped on drop.
pub struct Nginx {
    child: Child,
    /// Its listen address. The file is at `/answer.json`.
    pub address: String,
    _folder: TempDir,
}

impl Nginx {
    /// Starts a server for a file with this content. With `tls`, it serves TLS 1.3 with that certificate.
    pub async fn start(content: &[u8], tls: Option<&KeyPair>) -> anyhow::Result<Self> {
        let folder = TempDir::new()?;
        let at = folder.path().display();
        std::fs::write(folder.path().join("answer.json"), content)?;
        let address = free_address().to_string();
        // Without `reuseport`, one worker accepts most connections.
        let tls = tls.map_or_else(String::new, |KeyPair { certificate, key }| {
            format!(
                " ssl reuseport; ssl_protocols TLSv1.3; ssl_ecdh_curve X25519; ssl_certificate {certificate:?}; ssl_certificate_key {key:?}"
            )
        });
        let text = format!(
            "daemon off; worker_processes auto; pid {at}/pid; error_log {at}/error.log;\n\
             events {{ worker_connections 2048; }}\n\
             http {{ access_log off; keepalive_requests 1000000000; default_type application/json;\n\
             client_body_temp_path {at}/b; proxy_temp_path {at}/p; fastcgi_temp_path {at}/f; uwsgi_temp_path {at}/u; scgi_temp_path {at}/s;\n\
             sendfile on; open_file_cache max=10; server {{ listen {address}{tls}; root {at}; }} }}\n"
        );
        let config = folder.path().join("nginx.conf");
        std::fs::write(&config, text)?;
        // Workers may run as another user, who must be able to read the file.
        std::fs::set_permissions(folder.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
        let mut command = Command::new(BINARY);
        command.arg("-c").arg(&config).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let child = command.spawn().context("cannot start nginx")?;
        let nginx = Self { child, address, _folder: folder };
        wait::until("nginx listens", Duration::from_secs(10), || async {
            tokio::net::TcpStream::connect(&nginx.address).await.ok().map(|_| ())
        })
        .await;
        Ok(nginx)
    }
}

impl Nginx {
    /// The pids of the master and the workers.
    pub fn processes(&self) -> Vec<u32> {
        let master = self.child.id();
        let children = std::fs::read_to_string(format!("/proc/{master}/task/{master}/children")).unwrap_or_default();
        std::iter::once(master).chain(children.split_whitespace().filter_map(|pid| pid.parse().ok())).collect()
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        // SIGTERM, because SIGKILL would leave the workers running.
        Command::new("kill").arg(self.child.id().to_string()).status().ok();
        self.child.wait().ok();
    }
}
