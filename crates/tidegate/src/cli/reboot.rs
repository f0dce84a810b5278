//! Arguments of `reboot`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub enum Reboot {
    /// List reboot groups and the machines that hold their slots
    List,
    /// Set how many machines of a group may reboot at once
    Slots {
        /// Reboot group
        group: String,
        /// Number of concurrent reboots
        #[arg(value_parser = clap::value_parser!(u32).range(1..))]
        slots: u32,
    },
    /// Release a slot that a machine has failed to return
    Release {
        /// Reboot group
        group: String,
        /// Machine ID, as shown by `reboot list`
        id: String,
    },
}
