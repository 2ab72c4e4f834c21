//! Requests with records that the caller has encoded, for programs that must ask exactly as another
//! client does. Paths are those of the server: the chroot does not apply.

use super::Client;
use crate::answer::{Answer, finish};
use crate::driver::Command;
use crate::error::Operation;
use crate::machine::{Effect, Request, WatchKind, WatcherId, WatcherType};
use grevy_proto::OpCode;
use tokio::sync::oneshot;

impl Client {
    /// Queues a request with an encoded record; the answer is the reply's record.
    ///
    /// # Errors
    ///
    /// As those of all other requests.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// use grevy_client::OpCode;
    ///
    /// // A path, as four bytes of length and the text.
    /// let record = b"\0\0\0\x01/".to_vec();
    /// let count = client.send(OpCode::GetAllChildrenNumber, record).await?;
    /// assert_eq!(count.len(), 4);
    /// # Ok(())
    /// # });
    /// ```
    pub fn send(&self, op: OpCode, record: Vec<u8>) -> Answer<Vec<u8>> {
        self.send_with(op, record, Effect::None)
    }

    /// As [`send`](Self::send), for a request that leaves a watch. The session's
    /// [listener](crate::Connector::listener) hears of each event once, however many watches match
    /// it.
    ///
    /// # Errors
    ///
    /// As those of all other requests.
    pub fn send_and_listen(
        &self,
        op: OpCode,
        record: Vec<u8>,
        kind: WatchKind,
        path: &str,
    ) -> Answer<Vec<u8>> {
        let path = path.to_owned();
        let watcher = WatcherId::LISTENER;
        self.send_with(
            op,
            record,
            Effect::Watch {
                kind,
                path,
                watcher,
            },
        )
    }

    /// Forgets the listener's watches at a path, and returns their kinds. The server is not told.
    pub async fn forget_watches(&self, which: WatcherType, path: &str) -> Vec<WatchKind> {
        let (reply, forgotten) = oneshot::channel();
        let path = path.to_owned();
        self.command(Command::Forget { which, path, reply });
        // If the session's task is gone, there are no watches.
        forgotten.await.unwrap_or_default()
    }

    /// As [`add_auth`](Self::add_auth), for schemes that may need no secret.
    ///
    /// # Errors
    ///
    /// As those of [`add_auth`](Self::add_auth).
    pub fn add_identity(&self, scheme: &str, secret: Option<&[u8]>) -> Answer<()> {
        let receiver = self.submit_auth(scheme, secret);
        Answer::new(
            receiver,
            finish(Operation::new(OpCode::Auth, ""), |_| Ok(())),
        )
    }

    /// Leaves the session without ending it. The session lives until its timeout, and its
    /// [ticket](Self::ticket) resumes it until then. All clones of this client are closed.
    ///
    /// ```
    /// # grevy_testing::run_at(async |address| {
    /// use grevy_client::{Client, Connector};
    ///
    /// let servers = "127.0.0.1:2181";
    /// # let servers = &address;
    /// let client = Client::connect(servers).await?;
    /// let ticket = client.ticket().ok_or("no session")?;
    /// client.leave();
    /// let resumed = Connector::new(servers)?.resume(ticket).connect().await?;
    /// assert!(resumed.state().is_connected());
    /// # Ok(())
    /// # });
    /// ```
    pub fn leave(&self) {
        self.command(Command::Leave);
    }

    /// Moves the session to the next server, if the connection string has another one. By itself, the client leaves a silent server only
    /// after two thirds of the session timeout. Requests under way end as with any lost connection.
    ///
    /// ```
    /// # grevy_testing::run(async |client| {
    /// let limit = std::time::Duration::from_secs(1);
    /// if tokio::time::timeout(limit, client.sync("/")).await.is_err() {
    ///     client.change_server();
    /// }
    /// # Ok(())
    /// # });
    /// ```
    pub fn change_server(&self) {
        self.command(Command::ChangeServer);
    }

    fn send_with(&self, op: OpCode, body: Vec<u8>, effect: Effect) -> Answer<Vec<u8>> {
        let receiver = self.submit(Request { op, body, effect }, None);
        let operation = Operation::new(op, "");
        Answer::new(receiver, finish(operation, |record| Ok(record.to_vec())))
    }
}
