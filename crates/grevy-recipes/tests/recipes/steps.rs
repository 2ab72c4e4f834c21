//! Futures that go on by one round trip at a time, so that a test can act between two of their requests.

use grevy_client::Client;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// Polls a future once, and waits for the answers to the requests that it has made through `client`.
pub async fn step<F: Future>(client: &Client, mut future: Pin<&mut F>) -> Poll<F::Output> {
    let polled = poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await;
    client.sync("/").await.unwrap();
    polled
}
