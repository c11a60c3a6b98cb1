//! A connection of HTTP/2. Its calls run in the connection's own task: hyper would start a task for each, which costs
//! more than the replica's work on a small request.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use h2::server::{Builder, SendResponse};
use h2::{Ping, PingPong, Reason, RecvStream, SendStream};
use http::{Request, Response};
use hyper::body::{Body as _, Frame};
use tokio::time::{sleep, timeout};
use tonic::body::Body;

use super::authority::ClientStream;

/// The interval of keep-alive pings, and the time limit for their answers.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// The bytes that a client may send before they are read, on one stream and on all together.
const WINDOW_BYTES: u32 = 1 << 20;
const MAX_HEADER_BYTES: u32 = 16 << 10;

pub(super) type PendingResponse = BoxFuture<'static, Response<Body>>;

/// Serves a connection until it ends. A client sends all its calls and watches over it, so their number is not limited.
pub(super) async fn serve(
    stream: ClientStream,
    respond: impl Fn(Request<Body>) -> PendingResponse,
) -> Result<(), h2::Error> {
    let mut settings = Builder::new();
    settings.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
    let mut connection = settings.max_header_list_size(MAX_HEADER_BYTES).handshake(stream).await?;

    // In a set, a future is polled only when it was woken itself.
    let mut silence = FuturesUnordered::from_iter(connection.ping_pong().map(until_silent));
    let mut calls = FuturesUnordered::new();

    poll_fn(|context| {
        while silence.poll_next_unpin(context).is_pending() {
            // The calls come first, so that the connection sends all that they have made in one write.
            while let Poll::Ready(Some(_)) = calls.poll_next_unpin(context) {}

            let Some((request, client)) = ready!(connection.poll_accept(context)).transpose()? else { break };
            calls.push(answer(respond(request.map(|stream| Body::new(RequestBody(stream)))), client));
        }
        Poll::Ready(Ok(()))
    })
    .await
}

/// Returns when a ping is not answered.
async fn until_silent(mut pings: PingPong) {
    sleep(PING_INTERVAL).await;
    while let Ok(Ok(_)) = timeout(PING_INTERVAL, pings.ping(Ping::opaque())).await {
        sleep(PING_INTERVAL).await;
    }
}

/// Sends a response, or drops it when its client cancels the call.
async fn answer(mut response: PendingResponse, mut client: SendResponse<Bytes>) -> Result<(), h2::Error> {
    let (mut body, mut stream) = {
        let unless_reset = poll_fn(|context| match response.poll_unpin(context) {
            Poll::Ready(response) => Poll::Ready(Ok(response)),
            Poll::Pending => client.poll_reset(context).map(|reason| Err(h2::Error::from(reason?))),
        });

        let (head, body) = unless_reset.await?.into_parts();
        let stream = client.send_response(Response::from_parts(head, ()), body.is_end_stream())?;
        (body, stream)
    };

    let mut unpaced = 0;
    if !body.is_end_stream() {
        poll_fn(|context| poll_send(context, &mut body, &mut stream, &mut unpaced)).await?;
    }
    Ok(())
}

/// Sends the frames of a body as fast as the client takes them. `unpaced` counts the bytes that were queued since the
/// client was last seen to have room.
fn poll_send(
    context: &mut Context<'_>,
    body: &mut Body,
    stream: &mut SendStream<Bytes>,
    unpaced: &mut usize,
) -> Poll<Result<(), h2::Error>> {
    const MAX_UNPACED_BYTES: usize = 16 << 10;

    loop {
        if *unpaced >= MAX_UNPACED_BYTES {
            stream.reserve_capacity(1);
            while stream.capacity() == 0 {
                ready!(stream.poll_capacity(context)).ok_or(Reason::CANCEL)??;
            }

            stream.reserve_capacity(0);
            *unpaced = 0;
        }

        match Pin::new(&mut *body).poll_frame(context).map_ok(Frame::into_data) {
            Poll::Ready(Some(Ok(Ok(data)))) => {
                *unpaced += data.len();
                stream.send_data(data, false)?;
            }
            Poll::Ready(Some(Ok(Err(last)))) => {
                return Poll::Ready(stream.send_trailers(last.into_trailers().unwrap_or_default()));
            }
            Poll::Ready(Some(Err(_))) => return Poll::Ready(Err(Reason::INTERNAL_ERROR.into())),
            Poll::Ready(None) => return Poll::Ready(stream.send_data(Bytes::new(), true)),
            Poll::Pending => return stream.poll_reset(context).map(|reason| Err(reason?.into())),
        }
    }
}

struct RequestBody(RecvStream);

impl hyper::body::Body for RequestBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let Some(data) = ready!(self.0.poll_data(context)?) else { return Poll::Ready(None) };
        Poll::Ready(Some(self.0.flow_control().release_capacity(data.len()).map(|()| Frame::data(data))))
    }
}
