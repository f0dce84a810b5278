//! `--user`: the account that a service runs as.

/// A resolved `USER[:GROUP]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The user id.
    pub uid: u32,
    /// The id of its only group.
    pub gid: u32,
    /// Its name and home directory, if it has an account.
    pub account: Option<(String, String)>,
}

/// Why `--user` is unusable.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UserError {
    /// There is no such account.
    #[error("user {0:?} is not in /etc/passwd; create it, or give numbers as UID:GID")]
    NoUser(String),
    /// There is no such group.
    #[error("group {0:?} is not in /etc/group")]
    NoGroup(String),
}

impl User {
    /// Resolves names or numbers with the contents of `/etc/passwd` and `/etc/group`.
    ///
    /// # Errors
    /// A name is unknown, or a number without an account has no group.
    pub fn resolve(text: &str, passwd: &str, groups: &str) -> Result<Self, UserError> {
        let (user, group) = text.split_once(':').map_or((text, None), |(user, group)| (user, Some(group)));
        let no_user = || UserError::NoUser(user.to_owned());
        let entry = find(passwd, user);
        let field = |number: usize| entry.as_ref().and_then(|fields| fields.get(number).copied());
        let uid = field(2).unwrap_or(user).parse().map_err(|_| no_user())?;
        let gid = match group {
            Some(group) => {
                let id = find(groups, group).map_or(group, |fields| fields[2]);
                id.parse().map_err(|_| UserError::NoGroup(group.to_owned()))?
            }
            None => field(3).and_then(|id| id.parse().ok()).ok_or_else(no_user)?,
        };
        Ok(Self { uid, gid, account: field(0).zip(field(5)).map(|(name, home)| (name.to_owned(), home.to_owned())) })
    }

    /// The variables that name the user, in place of the agent's.
    pub(super) fn variables(&self) -> [(&'static str, String); 3] {
        let (name, home) = self.account.clone().unwrap_or_else(|| (self.uid.to_string(), "/".to_owned()));
        [("USER", name.clone()), ("LOGNAME", name), ("HOME", home)]
    }
}

/// The fields of the line with this name or id.
fn find<'a>(file: &'a str, key: &str) -> Option<Vec<&'a str>> {
    file.lines()
        .map(|line| line.split(':').collect::<Vec<_>>())
        .find(|fields| fields.len() > 2 && [fields[0], fields[2]].contains(&key))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_are_resolved() {
        let check = |text| {
            let user = User::resolve(text, "root:x:0:0::/root:/bin/sh\nweb:x:33:34::/srv:/bin/false\n", "video:x:44:\n")?;
            Ok(format!("{}:{} {}", user.uid, user.gid, user.variables()[2].1))
        };
        for (text, expected) in
            [("web", "33:34 /srv"), ("33", "33:34 /srv"), ("web:video", "33:44 /srv"), ("700:701", "700:701 /")]
        {
            assert_eq!(check(text), Ok(expected.to_owned()));
        }
        assert_eq!(check("700"), Err(UserError::NoUser("700".to_owned())));
        assert_eq!(check("wbe:video"), Err(UserError::NoUser("wbe".to_owned())));
        assert_eq!(check("web:audio"), Err(UserError::NoGroup("audio".to_owned())));
    }
}
