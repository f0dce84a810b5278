//! The roles of API tokens.

use crate::named_enum;

named_enum! {
    /// A caller's permissions. Each role includes the earlier ones, except that only `Admin` includes `Backup`.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Role {
        /// Take backups, and nothing else.
        Backup = "backup",
        /// Read only.
        Read = "read",
        /// Move rollouts and change objects.
        Operate = "operate",
        /// Settings, tokens and membership.
        Admin = "admin",
    }
}

impl Role {
    /// Whether this role has the permissions of `needed`.
    #[must_use]
    pub fn includes(self, needed: Self) -> bool {
        match needed {
            Self::Backup => matches!(self, Self::Backup | Self::Admin),
            Self::Read | Self::Operate | Self::Admin => self >= needed,
        }
    }
}
