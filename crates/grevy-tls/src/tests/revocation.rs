//! Tests of certificates that their authority has revoked.

use super::handshakes::shake;
use crate::testing::{Authority, Folder, Kind, Pair, is_revocation_list};
use crate::{ListNews, Role, Settings, Tls};
use proptest::prelude::*;
use rustls::{CertificateError, Error};

const ADDRESS: &str = "http://lists.example/authority.crl";
/// The last year of lists that have not expired.
const LATER: i32 = 2199;

struct Scene {
    folder: Folder,
    authority: Authority,
    server: Tls,
}

impl Scene {
    fn new() -> Self {
        let (folder, authority) = (Folder::new(), Authority::new("authority"));
        let own = authority.issue("server", Kind::Usual);
        let settings = folder.settings(Role::Server, &own, &[&authority.certificate()]);
        let server = Tls::load(Settings {
            checks_revocation: true,
            ..settings
        });
        Self {
            server: server.unwrap(),
            folder,
            authority,
        }
    }

    /// Why a client with this certificate is refused, if it is.
    fn refusal(&self, own: &Pair) -> Option<CertificateError> {
        let trusted = [&self.authority.certificate()];
        let client = Tls::load(self.folder.settings(Role::Client, own, &trusted)).unwrap();
        match shake(client.client(), self.server.server(), "server.example") {
            Ok(_) => None,
            Err(Error::InvalidCertificate(error)) => Some(error),
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
fn clients_are_refused_until_their_list_is_there_and_if_they_are_in_it() {
    let scene = Scene::new();
    let [alice, bob] = ["alice", "bob"].map(|name| scene.authority.issue_with_list(name, ADDRESS));
    assert_eq!(scene.server.due_lists(), [""; 0]);
    let unknown = Some(CertificateError::UnknownRevocationStatus);
    assert_eq!(scene.refusal(&alice), unknown);
    assert_eq!(scene.server.due_lists(), [ADDRESS]);

    let list = scene.authority.revocation_list(&[&bob], LATER);
    assert_eq!(scene.server.put_list(ADDRESS, Ok(list)), ListNews::InUse);
    assert_eq!(scene.server.due_lists(), [""; 0]);
    assert_eq!(scene.refusal(&alice), None);
    assert_eq!(scene.refusal(&bob), Some(CertificateError::Revoked));
}

#[test]
fn a_list_that_cannot_be_used_lets_nobody_in() {
    let scene = Scene::new();
    let alice = scene.authority.issue_with_list("alice", ADDRESS);
    let put = |list| scene.server.put_list(ADDRESS, list);
    scene.refusal(&alice).unwrap();
    let unusable = |news| matches!(news, ListNews::Unusable(_));
    assert!(unusable(put(Err("no route".to_owned()))));
    assert_eq!(put(Err("no route".to_owned())), ListNews::None);
    assert!(unusable(put(Ok(b"<html>".to_vec()))));
    scene.refusal(&alice).unwrap();
    // Expired.
    put(Ok(scene.authority.revocation_list(&[], 2002)));
    scene.refusal(&alice).unwrap();
    // By another authority of the same name.
    let forger = Authority::new("authority");
    put(Ok(forger.revocation_list(&[], LATER)));
    scene.refusal(&alice).unwrap();
    put(Ok(scene.authority.revocation_list(&[], LATER)));
    assert_eq!(scene.refusal(&alice), None);
}

#[test]
fn each_certificate_is_looked_for_in_the_list_that_it_names() {
    const OTHER: &str = "http://lists.example/other.crl";
    let scene = Scene::new();
    let alice = scene.authority.issue_with_list("alice", ADDRESS);
    let bob = scene.authority.issue_with_list("bob", OTHER);
    for (own, address, revoked) in [(&alice, ADDRESS, vec![]), (&bob, OTHER, vec![&bob])] {
        let unknown = Some(CertificateError::UnknownRevocationStatus);
        assert_eq!(scene.refusal(own), unknown);
        assert_eq!(scene.server.due_lists(), [address]);
        let list = scene.authority.revocation_list(&revoked, LATER);
        scene.server.put_list(address, Ok(list));
    }
    assert_eq!(scene.refusal(&alice), None);
    assert_eq!(scene.refusal(&bob), Some(CertificateError::Revoked));
}

#[test]
fn a_list_keeps_older_ones_out_unless_it_is_wrong() {
    let scene = Scene::new();
    let [alice, bob] = ["alice", "bob"].map(|name| scene.authority.issue_with_list(name, ADDRESS));
    let put = |by: &Authority, issued, revoked: &[&Pair]| {
        let list = by.revocation_list_of(issued, revoked, LATER);
        scene.server.put_list(ADDRESS, Ok(list));
        [&alice, &bob].map(|own| scene.refusal(own).is_none())
    };
    scene.refusal(&alice).unwrap();
    let (genuine, other) = (&scene.authority, &Authority::new("authority"));
    // Nobody connects before the older list comes.
    let newer = genuine.revocation_list_of(2010, &[&bob], LATER);
    scene.server.put_list(ADDRESS, Ok(newer));
    assert_eq!(put(genuine, 2005, &[]), [true, false]);
    assert_eq!(put(other, 2100, &[]), [false, false]);
    assert_eq!(put(genuine, 2005, &[]), [false, false]);
    assert_eq!(put(genuine, 2010, &[&bob]), [true, false]);
}

#[test]
fn certificates_without_a_list_are_refused() {
    let scene = Scene::new();
    let authority = &scene.authority;
    for own in [
        authority.issue_v1("alice"),
        authority.issue("alice", Kind::Authority),
    ] {
        let unknown = Some(CertificateError::UnknownRevocationStatus);
        assert_eq!(scene.refusal(&own), unknown);
    }
    assert_eq!(scene.server.due_lists(), [""; 0]);
}

proptest! {
    #[test]
    fn damaged_lists_are_read_or_refused(at: prop::sample::Index, byte: u8, cut: prop::sample::Index) {
        let authority = Authority::new("authority");
        let revoked = authority.issue("alice", Kind::Usual);
        let mut list = authority.revocation_list(&[&revoked], LATER);
        prop_assert!(is_revocation_list(&list));
        prop_assert!(!is_revocation_list(&list[..cut.index(list.len())]));
        let at = at.index(list.len());
        list[at] = byte;
        // Any outcome but a panic will do: the byte may be part of the signature.
        let _ = is_revocation_list(&list);
    }
}
