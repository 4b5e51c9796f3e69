//! An HTTP/1 connection over any byte stream.

use std::io::Write;
use std::time::Duration;

use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::{Request, client::conn::http1};
use hyper_util::rt::TokioIo;
use pgha_core::wire::rest::REMARK_HEADER;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::error::ClientError;

/// No agent sends a larger document.
const BODY_LIMIT: usize = 1 << 20;

/// The largest WAL segment.
pub(crate) const FILE_LIMIT: usize = 1 << 30;

/// A complete response.
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: Bytes,
    /// Warnings about a request that succeeded.
    pub(crate) remarks: Vec<String>,
}

/// Names a request in errors.
#[derive(Clone, Copy)]
pub(crate) struct Label<'a> {
    /// The agent's `host:port`.
    pub(crate) address: &'a str,
    /// Method and path.
    pub(crate) request: &'a str,
}

impl Label<'_> {
    fn broken(self, error: &dyn std::error::Error) -> ClientError {
        let chain = std::iter::successors(Some(error), |error| error.source());
        let cause = chain.map(ToString::to_string).collect::<Vec<_>>().join(": ");
        ClientError::Broken { address: self.address.to_owned(), request: self.request.to_owned(), cause }
    }
}

/// Dropping it closes the stream.
pub(crate) struct Connection {
    sender: http1::SendRequest<Full<Bytes>>,
    /// The task that does the I/O. The set aborts it when dropped.
    _driver: JoinSet<hyper::Result<()>>,
}

impl Connection {
    pub(crate) async fn open<S>(stream: S, label: Label<'_>) -> Result<Self, ClientError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (sender, io) = http1::handshake(TokioIo::new(stream)).await.map_err(|error| label.broken(&error))?;
        let mut driver = JoinSet::new();
        driver.spawn(io);
        Ok(Self { sender, _driver: driver })
    }

    /// Waits until a connection that has been used accepts another request.
    pub(crate) async fn ready(&mut self, label: Label<'_>) -> Result<(), ClientError> {
        self.sender.ready().await.map_err(|error| label.broken(&error))
    }

    pub(crate) async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
        label: Label<'_>,
    ) -> Result<Response, ClientError> {
        let response = self.sender.send_request(request).await.map_err(|error| label.broken(&error))?;
        Self::collect(response, label).await
    }

    /// Writes the body of a 200 response to `sink`, and returns any other response. `idle` limits each wait for data.
    pub(crate) async fn download(
        &mut self,
        request: Request<Full<Bytes>>,
        label: Label<'_>,
        idle: Duration,
        limit: usize,
        sink: &mut impl Write,
    ) -> Result<Option<Response>, ClientError> {
        let late = || ClientError::Timeout {
            address: label.address.to_owned(),
            request: label.request.to_owned(),
            after: idle,
        };
        let response = timeout(idle, self.sender.send_request(request)).await.map_err(|_| late())?;
        let response = response.map_err(|error| label.broken(&error))?;
        if response.status().as_u16() != 200 {
            return timeout(idle, Self::collect(response, label)).await.map_err(|_| late())?.map(Some);
        }
        let mut body = Limited::new(response.into_body(), limit);
        while let Some(frame) = timeout(idle, body.frame()).await.map_err(|_| late())? {
            let frame = frame.map_err(|error| label.broken(error.as_ref()))?;
            if let Some(data) = frame.data_ref() {
                sink.write_all(data).map_err(ClientError::Save)?;
            }
        }
        Ok(None)
    }

    async fn collect(response: hyper::Response<Incoming>, label: Label<'_>) -> Result<Response, ClientError> {
        let status = response.status().as_u16();
        let remarks = response.headers().get_all(REMARK_HEADER).iter();
        let remarks = remarks.filter_map(|value| value.to_str().ok()).map(str::to_owned).collect();
        let body = Limited::new(response.into_body(), BODY_LIMIT).collect().await;
        let body = body.map_err(|error| {
            if error.is::<LengthLimitError>() {
                let (address, request) = (label.address.to_owned(), label.request.to_owned());
                ClientError::TooLarge { address, request, limit: BODY_LIMIT }
            } else {
                label.broken(error.as_ref())
            }
        })?;
        Ok(Response { status, body: body.to_bytes(), remarks })
    }
}
