//! Questions about the znode of a hold.

use crate::hold::{Doubt, PAUSE};
use grevy_client::{Client, Error, EventType, SessionState, Stat, Zxid};

/// The znode of a [`Hold`](crate::Hold), for futures that do not borrow the hold.
pub(crate) struct HeldZnode {
    pub client: Client,
    pub path: String,
    pub token: Zxid,
}

impl HeldZnode {
    /// See [`Hold::doubtful`](crate::Hold::doubtful).
    pub async fn doubtful(&self) -> Doubt {
        loop {
            let state = self.client.state();
            if state.is_over() {
                return Doubt::SessionOver;
            }
            // A server that is cut off from its ensemble knows no more than the client.
            if state != SessionState::Connected {
                return Doubt::Disconnected;
            }
            let watched = tokio::select! {
                biased;
                watched = self.client.exists_and_watch(&self.path) => watched,
                // Without a connection, the request would wait for the next one.
                _ = self.client.state_other_than(state) => continue,
            };
            let watch = match watched {
                Ok((Some(stat), watch)) if stat.czxid == self.token => watch,
                Ok(_) => return Doubt::Deleted,
                Err(error) if error.ends_session() => return Doubt::SessionOver,
                Err(_) => return Doubt::Disconnected,
            };
            tokio::select! {
                biased;
                event = watch.changed() => match event {
                    Ok(event) if event.kind == EventType::NodeDeleted => return Doubt::Deleted,
                    Ok(_) => {}
                    Err(error) if error.ends_session() => return Doubt::SessionOver,
                    // Somebody removed the watch: look again, with another one.
                    Err(_) => {}
                },
                _ = self.client.state_other_than(state) => {}
            }
        }
    }

    /// See [`Hold::lost`](crate::Hold::lost).
    pub async fn lost(self) -> Doubt {
        loop {
            match self.doubtful().await {
                Doubt::Disconnected => {}
                doubt => return doubt,
            }
            tokio::time::sleep(PAUSE).await;
            let mut state = self.client.state();
            while state != SessionState::Connected {
                if state.is_over() {
                    return Doubt::SessionOver;
                }
                state = self.client.state_other_than(state).await;
            }
        }
    }

    /// Returns the znode's metadata, in a state that is not older than this call. Waits while the
    /// server is read-only.
    pub async fn look(&self) -> Result<Option<Stat>, Error> {
        let mut state = self.client.state();
        while state == SessionState::ConnectedReadOnly {
            state = self.client.state_other_than(state).await;
        }
        let sync = self.client.sync(&self.path);
        let exists = self.client.exists(&self.path);
        sync.await?;
        exists.await
    }
}
