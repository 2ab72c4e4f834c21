//! A participant that loses its session.

use grevy_client::{Client, SessionState};
use grevy_testing::{Network, Relay, TestServer};
use std::time::Duration;

/// Session timeout that is short enough to wait for. The server has short ticks.
const SESSION_TIMEOUT: Duration = Duration::from_millis(1500);

/// A client with its own network.
pub struct Victim {
    pub client: Client,
    pub relay: Relay,
}

/// Way in which the participant loses its session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// Its connection breaks, and it cannot connect again.
    CutOff,
    /// It hears nothing and nobody hears it, as if its process were stopped.
    Paused,
    /// Its session is ended, as an operator or an expiry does.
    Expired,
}

impl Fate {
    pub const ALL: [Self; 3] = [Self::CutOff, Self::Paused, Self::Expired];
}

impl Victim {
    pub async fn new(server: &TestServer) -> Self {
        let relay = Relay::to(server).await;
        let connector = relay.connector().session_timeout(SESSION_TIMEOUT);
        let client = connector
            .connect()
            .await
            .expect("the server takes a session");
        Self { client, relay }
    }

    /// Starts the participant's fate. Its session ends sooner or later, whether it knows or not.
    pub async fn meet(&self, fate: Fate, server: &TestServer) {
        match fate {
            Fate::CutOff => self.relay.set(Network::Down),
            Fate::Paused => self.relay.set(Network::Frozen),
            Fate::Expired => expire(&self.client, &self.relay, server).await,
        }
    }

    /// Lets the participant find out what happened.
    pub async fn recover(&self) {
        self.relay.cut();
        let mut state = self.client.state();
        while state != SessionState::Expired {
            state = self.client.state_other_than(state).await;
        }
    }
}

/// Ends the session of a client behind `relay`, as an expiry does.
pub async fn expire(client: &Client, relay: &Relay, server: &TestServer) {
    let ticket = client.ticket().expect("it has a session");
    // Otherwise the client could take the session back before it is closed.
    relay.set(Network::Frozen);
    let thief = server.connector().resume(ticket).connect().await;
    thief.expect("the session can be resumed").close().await;
    relay.cut();
}
