//! The permissions of one watcher while that gets events.

use crate::config::NodeConfig;
use grevy_proto::Id;
use grevy_tree::permission::{AccessList, Checker};

/// Checking a permission for this many identities takes about as long as a short event.
const IDENTITIES: usize = 8;

/// Decides which events one connection gets. Costly checks of an access control list are not repeated.
/// The connection must stay locked meanwhile, so that its logins stay the same.
pub(super) struct Reader<'a> {
    pub config: &'a NodeConfig,
    checker: Checker,
    /// The work of the checks, in short events.
    work: usize,
}

impl<'a> Reader<'a> {
    pub fn new(config: &'a NodeConfig) -> Self {
        Self {
            config,
            checker: Checker::for_one_client(),
            work: 0,
        }
    }

    /// Whether the connection with these identities may read a znode with this list.
    pub fn may_read(&mut self, acl: &AccessList, ids: &[Id]) -> bool {
        let may_read = self.config.may_read(&self.checker, acl, ids);
        self.work += self.checker.take_checks() * ids.len().div_ceil(IDENTITIES);
        may_read
    }

    /// Returns the work of the checks since the last call, in short events.
    pub fn take_work(&mut self) -> usize {
        core::mem::take(&mut self.work)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use alloc::{format, vec};
    use grevy_proto::Acl;
    use grevy_proto::acl::perms;

    #[test]
    fn lists_that_come_in_turns_keep_their_own_answers_and_are_checked_once() {
        let user = |number| Id::new("digest", format!("user{number}:hash"));
        let ids: Vec<_> = (0..80).map(user).collect();
        let entry = |id| Acl {
            perms: perms::READ,
            id,
        };
        let [own, foreign] = [79, 80].map(|it| AccessList::new(vec![entry(user(it))], 1));
        let config = NodeConfig::default();
        let mut reader = Reader::new(&config);
        for work in [20, 0, 0] {
            assert!(reader.may_read(&own, &ids));
            assert!(!reader.may_read(&foreign, &ids));
            assert_eq!(reader.take_work(), work);
        }
    }
}
