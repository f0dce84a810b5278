//! What the tests of released data share.

use std::sync::Arc;

use serde_json::Value;
use tidegate_platform::{BootTime, Clock, Platform, SystemClock};
use tidegate_server::Node;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// The system clock, set back so that the sample's event ids never expire and its devices never fall silent.
struct SampleClock {
    system: SystemClock,
    behind_ms: i64,
}

impl Clock for SampleClock {
    fn boot(&self) -> BootTime {
        self.system.boot()
    }

    fn wall_ms(&self) -> i64 {
        self.system.wall_ms() - self.behind_ms
    }
}

/// A platform whose wall clock starts at `time_ms`.
pub fn platform_at(time_ms: i64) -> Platform {
    let system = SystemClock::new();
    Platform { clock: Arc::new(SampleClock { behind_ms: system.wall_ms() - time_ms, system }), ..Platform::system() }
}

/// Status and body of a POST to the device listener, or of a GET if there is no body.
pub async fn request(node: &Node, path: &str, body: Option<Value>) -> (u16, Value) {
    let (method, body) = body.map_or(("GET", String::new()), |body| ("POST", body.to_string()));
    let headers = format!("host: node\r\nconnection: close\r\nfleet-lock-protocol: true\r\ncontent-length: {}", body.len());
    let mut stream = tokio::net::TcpStream::connect(node.device_addr()).await.unwrap();
    stream.write_all(format!("{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}").as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap_or_default())
}
