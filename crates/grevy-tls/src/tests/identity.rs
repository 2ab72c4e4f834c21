//! The certificates that are shown to others.

use crate::identity::Identity;
use crate::store::read;
use crate::testing::{Authority, Kind, pem};
use rustls::crypto::ring;

#[test]
fn renewed_issuers_are_told_apart_by_their_keys() {
    let (old, new) = (Authority::new("authority"), Authority::new("authority"));
    let (own, other) = (old.issue("own", Kind::Usual), new.issue("own", Kind::Usual));
    let both = pem(&old.certificate()) + &pem(&new.certificate());
    for (own, issuer) in [(own, old), (other, new)] {
        let content = read((own.pem() + &both).as_bytes(), "").unwrap();
        #[expect(deprecated, reason = "ring builds without further tools")]
        let identity = Identity::new(&content, &ring::default_provider()).unwrap();
        let expected = [own.certificate, issuer.certificate()];
        assert_eq!(identity.key.cert, expected);
    }
}
