//! Connections to servers over any transport, with or without TLS.

use crate::address::HostPort;
use crate::transport::{Opening, Stream, Tcp, Transport, Turn};
use std::io;
use std::sync::Arc;

/// Settings for connections to servers.
#[derive(Debug, Clone)]
pub(crate) struct Security {
    pub transport: Arc<dyn Transport>,
    #[cfg(feature = "tls")]
    pub tls: Option<crate::tls::Tls>,
    #[cfg(feature = "sasl")]
    pub sasl: Option<crate::machine::Credentials>,
    #[cfg(feature = "kerberos")]
    pub kerberos: Option<crate::kerberos::Kerberos>,
}

impl Default for Security {
    fn default() -> Self {
        Self {
            transport: Arc::new(Tcp),
            #[cfg(feature = "tls")]
            tls: None,
            #[cfg(feature = "sasl")]
            sasl: None,
            #[cfg(feature = "kerberos")]
            kerberos: None,
        }
    }
}

impl Security {
    /// Opens a connection to a server, with TLS if that is set.
    pub async fn open(&self, server: &HostPort) -> io::Result<Box<dyn Stream>> {
        let stream = self.transport.open(server);
        self.secure(server, stream).await
    }

    /// As [`open`](Self::open), for another attempt with the same server.
    pub async fn open_next(&self, server: &HostPort, turn: Turn) -> io::Result<Box<dyn Stream>> {
        #[cfg(feature = "kerberos")]
        if let Some(kerberos) = &self.kerberos {
            kerberos.prepare(&server.host).await?;
        }
        let stream = self.transport.open_in_turn(server, turn);
        self.secure(server, stream).await
    }

    async fn secure(&self, server: &HostPort, stream: Opening) -> io::Result<Box<dyn Stream>> {
        let stream = stream.await?;
        #[cfg(not(feature = "tls"))]
        let _ = server;
        #[cfg(feature = "tls")]
        if let Some(tls) = &self.tls {
            return Ok(Box::new(tls.connect(stream, &server.host).await?));
        }
        Ok(stream)
    }
}
