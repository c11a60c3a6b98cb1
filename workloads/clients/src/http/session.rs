//! One HTTP/1.1 connection, and the requests on it.

use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use http::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderValue, LOCATION};
use http::{Request, Response, Version};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use tokio::time::{timeout, timeout_at};

use super::line::RequestLine;
use super::redirect;
use super::text::{RequestText, ResponseText};
use crate::error::RequestError;
use crate::session::{self, Connection};
use crate::tasks::Tasks;
use crate::{Access, Asks, Connect as _, Effect, Login, Role, Target, transcript};

/// The limit of a response's body, far above any answer about a register. A longer one is not read to its end.
const MAX_BODY_BYTES: usize = 1 << 20;

/// Number of times that a request may be sent elsewhere.
const MAX_REDIRECTS: usize = 3;

/// A session with one server.
pub(crate) type Session = session::Session<HttpConnection>;

/// A connection on which requests follow one another.
pub(crate) struct HttpConnection {
    sender: SendRequest<String>,
    authorization: Option<HeaderValue>,
    _tasks: Tasks,
}

/// Tells whether a request is sent on to the node that a 307 or 308 names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Redirects {
    Follow,
    Ignore,
}

/// A response that was received completely.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HttpResponse {
    pub status: u16,
    pub body: Vec<u8>,
}

#[async_trait]
impl Connection for HttpConnection {
    type Error = RequestError;

    async fn open(target: &Target) -> Result<HttpConnection, String> {
        HttpConnection::to(target.address, &target.access).await
    }

    fn is_healthy(&self) -> bool {
        !self.sender.is_closed()
    }

    async fn role(target: &Target) -> Result<Role, String> {
        Asks::default().role(target).await
    }
}

impl HttpConnection {
    async fn to(address: SocketAddr, access: &Access) -> Result<HttpConnection, String> {
        let stream = access.connect(address, None).await?;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.map_err(|_| "no-http")?;
        let authorization = access.login.as_ref().map(basic_authorization);

        let tasks = Tasks::default();
        tasks.spawner().spawn(async move {
            // Each request on the connection gets the error as well.
            let _ = connection.await;
        });

        Ok(HttpConnection { sender, authorization, _tasks: tasks })
    }
}

impl Session {
    /// Makes one request and waits for its answer.
    pub(crate) async fn step(
        &mut self,
        effect: Effect,
        request: Request<String>,
        redirects: Redirects,
    ) -> Result<HttpResponse, RequestError> {
        let copy = (redirects == Redirects::Follow).then(|| request.clone());
        let deadline = self.deadline();

        let connection = self.connection().ok_or(RequestError::NotSent)?;
        let answered = timeout_at(deadline, exchange(connection, effect, request)).await;
        let answered = self.checked(answered.unwrap_or(Err(RequestError::Timeout(effect))))?;

        // The next request would race with the server's close, and its outcome would be unknown.
        if !answered.keep_alive {
            self.end();
        }

        match copy {
            Some(request) => self.follow_redirects(effect, request, answered).await,
            None => Ok(answered.answer),
        }
    }

    /// Sends `request` on as long as the answers redirect it, each time over a new connection.
    async fn follow_redirects(
        &mut self,
        effect: Effect,
        mut request: Request<String>,
        mut answered: Answered,
    ) -> Result<HttpResponse, RequestError> {
        let mut address = self.target().address;

        for _ in 0..MAX_REDIRECTS {
            let Some(location) = answered.redirect_to else { break };
            let redirected = redirect::follow(request, &location, address, &self.target().cluster);
            (address, request) =
                redirected.ok_or_else(|| RequestError::Rejected("redirected-out-of-cluster".to_owned()))?;

            // The node that sent the client here has done nothing, and neither has a node that cannot be reached.
            let detour = self.detour(address).await.map_err(RequestError::Rejected)?;
            answered = self.exchange_over(detour, effect, request.clone()).await?;
        }

        Ok(answered.answer)
    }

    /// Makes one request at another node than its own. Returns none if that cannot be reached, so that nothing was sent.
    pub(super) async fn step_at(
        &mut self,
        address: SocketAddr,
        effect: Effect,
        request: Request<String>,
    ) -> Result<Option<HttpResponse>, RequestError> {
        let Ok(detour) = self.detour(address).await else { return Ok(None) };
        Ok(Some(self.exchange_over(detour, effect, request).await?.answer))
    }

    /// Opens a connection for one request.
    async fn detour(&mut self, address: SocketAddr) -> Result<HttpConnection, String> {
        let connected = timeout_at(self.deadline(), HttpConnection::to(address, &self.target().access)).await;
        let connection = connected.map_err(|_| "connect-timeout")??;

        self.turn_to(address);
        Ok(connection)
    }

    async fn exchange_over(
        &mut self,
        mut detour: HttpConnection,
        effect: Effect,
        request: Request<String>,
    ) -> Result<Answered, RequestError> {
        let asked = timeout_at(self.deadline(), exchange(&mut detour, effect, request)).await;
        self.checked(asked.unwrap_or(Err(RequestError::Timeout(effect))))
    }
}

/// Makes a request on a connection of its own.
pub(crate) async fn ask(
    address: SocketAddr,
    access: &Access,
    time_limit: Duration,
    request: Request<String>,
) -> Result<HttpResponse, String> {
    let asked = async {
        let mut connection = HttpConnection::to(address, access).await?;
        exchange(&mut connection, Effect::None, request).await.map_err(RequestError::token)
    };
    let answered = timeout(time_limit, asked).await.map_err(|_| "timeout")??;
    Ok(answered.answer)
}

/// Makes a request on a connection of its own, and returns the body of a successful response.
///
/// # Errors
/// There is no response in time, or its status is not one of success.
pub async fn request(
    address: SocketAddr,
    access: &Access,
    time_limit: Duration,
    line: &RequestLine,
    body: String,
) -> Result<String, String> {
    let response = ask(address, access, time_limit, plain_request(address, line, body)?).await?;
    let text = String::from_utf8_lossy(&response.body).into_owned();
    match response.status {
        200..300 => Ok(text),
        status => Err(format!("status {status}: {text}")),
    }
}

/// Builds a request whose only header of its own says that its body is JSON, if it is.
fn plain_request(address: SocketAddr, line: &RequestLine, body: String) -> Result<Request<String>, String> {
    let is_json = body.trim_start().starts_with(['{', '[']);
    let mut request = Request::new(body);
    if is_json {
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    }
    *request.method_mut() = line.method.clone();
    *request.uri_mut() = line.path.parse().map_err(|_| "bad-request")?;
    request.headers_mut().insert(HOST, address.to_string().parse().map_err(|_| "bad-request")?);
    Ok(request)
}

/// A response, with the headers that concern the client itself.
struct Answered {
    answer: HttpResponse,
    /// True if the connection can be used again.
    keep_alive: bool,
    /// The location at which the request is to be repeated, if this node has not executed it.
    redirect_to: Option<String>,
}

/// Sends a request once and reads the whole response.
async fn exchange(
    HttpConnection { sender, authorization, .. }: &mut HttpConnection,
    effect: Effect,
    mut request: Request<String>,
) -> Result<Answered, RequestError> {
    // Hyper hands back a request that it has not begun to write. Only then is it certain that nothing was sent.
    sender.ready().await.map_err(|_| RequestError::NotSent)?;

    // The login is added afterwards, so that it is in no transcript.
    transcript::request(RequestText(&request));
    if let Some(authorization) = authorization {
        request.headers_mut().entry(AUTHORIZATION).or_insert_with(|| authorization.clone());
    }

    let response = sender.try_send_request(request).await.map_err(|mut error| match error.take_message() {
        Some(_) => RequestError::NotSent,
        None => RequestError::ConnectionLost(effect),
    })?;

    let keep_alive = !is_last(&response);
    let status = response.status();

    // Only 307 and 308 ask for the same method and body again. A 302 or 303 may follow an executed request.
    let location = response.headers().get(LOCATION).filter(|_| matches!(status.as_u16(), 307 | 308));
    let redirect_to = location.and_then(|location| location.to_str().ok()).map(str::to_owned);

    let Ok(body) = Limited::new(response.into_body(), MAX_BODY_BYTES).collect().await else {
        transcript::answer(format_args!("{status} (its body broke off, or has more than {MAX_BODY_BYTES} bytes)"));
        return Err(RequestError::ConnectionLost(effect));
    };
    let body = body.to_bytes().to_vec();

    let authorization = authorization.as_ref().and_then(|header| header.to_str().ok());
    transcript::answer(ResponseText { status, location: redirect_to.as_deref(), body: &body, authorization });
    Ok(Answered { answer: HttpResponse { status: status.as_u16(), body }, keep_alive, redirect_to })
}

/// True if the server closes the connection after this answer.
fn is_last(response: &Response<Incoming>) -> bool {
    let is_close = |value: &HeaderValue| value.as_bytes().eq_ignore_ascii_case(b"close");
    response.version() == Version::HTTP_10 || response.headers().get_all(CONNECTION).iter().any(is_close)
}

/// Builds the header of basic authentication (RFC 7617).
fn basic_authorization(login: &Login) -> HeaderValue {
    let pair = [&login.user, &login.password].map(|part| part.as_deref().unwrap_or_default()).join(":");
    format!("Basic {}", BASE64_STANDARD.encode(pair)).parse().expect("Base64 is valid in a header")
}
