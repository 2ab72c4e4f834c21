//! Keeps the origin of the history in the files beside the epochs.

use grevy_proto::Zxid;
use grevy_storage::Epochs;
use grevy_storage::epochs::EpochError;
use grevy_zab::{Origin, Voters};
use tracing::warn;

/// Returns which history this is, and who had to agree on it.
pub(crate) fn read(epochs: &Epochs) -> Origin {
    Origin::from_files(epochs.origin(), epochs.departure())
}

/// Whether the files say that other servers have this history, too.
pub(crate) fn is_shared(epochs: &Epochs) -> bool {
    epochs.origin().is_some() && !read(epochs).voters.as_ref().is_some_and(Voters::is_one)
}

/// Saves `origin` durably.
pub(super) fn save(epochs: &mut Epochs, origin: &Origin) -> Result<(), EpochError> {
    epochs.set_departure(origin.departure())?;
    epochs.set_origin(&origin.to_string())
}

/// Saves the `origin` of a server that runs alone, before the transaction behind `last`.
pub(super) fn save_alone(
    epochs: &mut Epochs,
    origin: Origin,
    last: Zxid,
) -> Result<(), EpochError> {
    let departure = read(epochs).departure_if_alone(epochs.current(), last);
    if departure.is_some() && is_shared(epochs) {
        warn!(
            "this server runs alone, but its data up to zxid {last} is an ensemble's. The other servers do not get \
             the writes from here on. If that is a mistake, stop this server, and put the server lines back into zoo.cfg"
        );
    }
    save(epochs, &origin.with_departure(departure))
}
