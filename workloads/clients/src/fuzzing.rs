//! Entry points for fuzzing: each takes arbitrary bytes and must not panic. Not part of the API.
//!
//! They cover the description of requests over HTTP, and responses of systems. The fuzz targets are in `harness/fuzz/`.

use bytes::Bytes;

use crate::Effect;
use crate::http::outcome::meaning;
use crate::http::session::HttpResponse;
use crate::http::value::held;
use crate::http::{Call, HttpBinding};
use crate::zookeeper::{role, whole_api, wire};

/// Fuzzes the description of a register over HTTP as a line of JSON, then the body of a response.
pub fn http_api(bytes: &[u8]) {
    let end = bytes.iter().position(|byte| *byte == b'\n').unwrap_or(bytes.len());
    let (described, answer) = bytes.split_at(end);
    let Ok(api) = serde_json::from_slice::<HttpBinding>(described) else { return };
    let written = serde_json::to_vec(&api).expect("it was read from JSON");
    assert_eq!(
        serde_json::from_slice::<HttpBinding>(&written).ok().as_ref(),
        Some(&api),
        "it is written as it was read"
    );

    if api.check().is_err() {
        return;
    }

    let fillings = ["{key}", "{value}", "{old}", "{new}"].map(|name| (name, "a b/ä\r\n{key}".to_owned()));
    let called = |call: &Call, effect| {
        let _request = call.filled("10.0.0.1:80", &fillings);
        for status in [200, 404, 500] {
            let answer = HttpResponse { status, body: answer.to_vec() };
            let _meaning = meaning(call, effect, &answer);
        }
        let _value = held(answer, &call.value);
    };

    called(&api.read, Effect::None);
    called(&api.write, Effect::Write);
    api.cas.iter().for_each(|cas| called(cas, Effect::Write));
}

/// Fuzzes a response of a ZooKeeper server to any request, or to a four-letter word.
pub fn zookeeper_answer(bytes: &[u8]) {
    let mut body = Bytes::copy_from_slice(bytes);
    let _pass = wire::connected(body.clone());

    if wire::head(&mut body).is_ok() {
        let _data = wire::data(body.clone());
        let _created = wire::created(body.clone(), 0);
        let _children = wire::children(body.clone());
        let _multi_result = wire::multi_result(body.clone());
        let _event = wire::event(body.clone());
        whole_api::decode_as_anything(&body);
        let _stat = wire::stat(body);
    }

    let _role = role::parse(&String::from_utf8_lossy(bytes));
}

/// Returns valid responses: to a connect request, to `getData` and to `srvr`.
#[must_use]
pub fn zookeeper_answers() -> Vec<Vec<u8>> {
    let password = [[0, 0, 0, 16].as_slice(), &[7; 16]].concat();
    let connected = [[0, 0, 0, 0, 0, 0, 15, 160, 0, 0, 0, 0, 0, 0, 0, 7].as_slice(), &password].concat();
    let data = [[0; 16].as_slice(), &[0, 0, 0, 2], b"17", &[1; 68]].concat();
    vec![connected, data, b"Zookeeper version: 3.8.0\nMode: leader\nNode count: 5\n".to_vec()]
}
