//! The commands that set up this machine: they write its configuration and keys, and start its unit.

mod daily_backup;
mod edge;
pub mod grant_admin;
pub mod init;
pub mod join;
mod machine;
mod node;
mod redeem;
