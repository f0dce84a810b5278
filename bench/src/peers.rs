//! The systems that Tidegate is compared with. Each runs as local processes on loopback, with its data in a temporary directory.

pub mod etcd;
pub mod hyper;
pub mod nats;
pub mod nginx;
pub mod unleash;
