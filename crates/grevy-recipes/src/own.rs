//! Ephemeral znodes with given names, each of which only one session at a time can have.

use crate::hold::Hold;
use crate::parents::{ensure, parent};
use crate::patience::until_changed;
use grevy_client::{Client, Error, ErrorCode};

/// Creates an ephemeral znode. Waits while another session has it.
pub(crate) async fn own(client: &Client, path: &str, data: &[u8]) -> Result<Hold, Error> {
    loop {
        match Hold::create_at(client, path, data).await {
            Err(error) if error.is(ErrorCode::NodeExists) => until_changed(client, path).await?,
            Err(error) if error.is(ErrorCode::NoNode) => {
                ensure(client, parent(path).unwrap_or("/")).await?;
            }
            result => return result,
        }
    }
}
