//! Chooses the certificates through which a path to an authority is searched.
//!
//! The search tries each order of certificates whose names fit. Its time grows so fast with their number that a
//! long list could keep a thread busy for seconds.

use crate::Certificate;
use rustls::pki_types::CertificateDer;
use std::collections::HashSet;

/// Most certificates that are chosen. Java takes no longer chains.
const MOST: usize = 10;
/// Most of these with the same subject. An authority has several after a renewal, or if others have signed for it.
const MOST_ALIKE: usize = 3;

/// Returns the `shown` certificates whose names lead upwards from `leaf`, the nearest first.
pub(crate) fn among<'a>(
    leaf: &CertificateDer<'_>,
    shown: &'a [CertificateDer<'_>],
) -> Vec<CertificateDer<'a>> {
    let mut seen = HashSet::new();
    let mut left: Vec<_> = shown
        .iter()
        .filter(|der| seen.insert(*der))
        .filter_map(|der| Some((der, Certificate::parse(der)?)))
        .collect();
    let mut issued: Vec<_> = Certificate::parse(leaf).into_iter().collect();
    let mut chosen = Vec::new();
    let mut next = 0;
    while let Some(below) = issued.get(next) {
        let mut issuers: Vec<_> = left
            .extract_if(.., |(_, it)| below.names_issuer(it))
            .collect();
        issuers.truncate(MOST_ALIKE.min(MOST - chosen.len()));
        for (der, issuer) in issuers {
            chosen.push(CertificateDer::from(&**der));
            issued.push(issuer);
        }
        next += 1;
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Authority, Kind};

    #[test]
    fn a_chain_is_found_in_any_order_among_many_strangers() {
        let root = Authority::new("root");
        let middle = root.delegate("middle");
        let leaf = middle.issue("leaf", Kind::Usual).certificate;
        let stranger = |_| Authority::new("stranger").certificate();
        let mut shown: Vec<_> = (0..20).map(stranger).collect();
        shown.extend([&root, &root, &middle].map(Authority::certificate));
        let chain = [middle.certificate(), root.certificate()];
        assert_eq!(among(&leaf, &shown), chain);
    }

    #[test]
    fn only_a_few_certificates_with_one_subject_are_chosen() {
        let all = [(); 12].map(|()| Authority::new("same"));
        let leaf = all[0].issue("leaf", Kind::Usual).certificate;
        let shown = all.each_ref().map(Authority::certificate);
        assert_eq!(among(&leaf, &shown), shown[..MOST_ALIKE]);
    }

    #[test]
    fn a_very_long_chain_is_cut() {
        let next = |above: &Authority, number| above.delegate(&format!("{number}"));
        let mut all = vec![Authority::new("root")];
        (0..20).for_each(|number| all.push(next(&all[number], number)));
        let leaf = all[20].issue("leaf", Kind::Usual).certificate;
        let shown: Vec<_> = all.iter().map(Authority::certificate).collect();
        assert_eq!(among(&leaf, &shown).len(), MOST);
    }
}
