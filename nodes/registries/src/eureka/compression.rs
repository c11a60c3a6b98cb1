//! Compressed responses, for clients that accept them.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use grudge_nodes_core::service::{HttpRequest, HttpResponse};

/// Returns true if a value of `Accept-Encoding` allows gzip (RFC 9110 §12.5.3).
fn allows_gzip(accepted: &str) -> bool {
    let weight_of = |wanted: &str| {
        accepted.split(',').find_map(|item| {
            let (coding, weight) = item.split_once(';').unwrap_or((item, "q=1"));
            let weight = weight.split_once('=').and_then(|(_, number)| number.trim().parse::<f32>().ok());
            coding.trim().eq_ignore_ascii_case(wanted).then_some(weight.unwrap_or(0.0))
        })
    };

    weight_of("gzip").or_else(|| weight_of("*")).is_some_and(|weight| weight > 0.0)
}

/// Compresses a response if the request allows it.
pub(super) fn encode(request: &HttpRequest, response: HttpResponse) -> HttpResponse {
    let response = response.with("vary", "accept, accept-encoding");
    if !request.header("accept-encoding").is_some_and(allows_gzip) {
        return response;
    }

    // The node does nothing else meanwhile, and a registry is repetitive enough for the fastest level.
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    let body = encoder.write_all(&response.body).and_then(|()| encoder.finish()).expect("a vector takes all bytes");

    HttpResponse { body: body.into(), ..response }.with("content-encoding", "gzip")
}

#[cfg(test)]
mod tests {
    use std::io::read_to_string;

    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn a_weight_of_zero_forbids_gzip() {
        for (accepted, allowed) in [
            ("gzip, deflate", true),
            ("br, GZIP ; q=0.5", true),
            ("*", true),
            ("gzip;q=0, *", false),
            ("identity", false),
            ("", false),
        ] {
            assert_eq!(allows_gzip(accepted), allowed, "{accepted}");
        }
    }

    #[test]
    fn a_compressed_response_has_the_same_text() {
        let mut request = HttpRequest::new("GET", "/eureka/apps", "");
        request.headers.push(("accept-encoding".to_owned(), "gzip".to_owned()));

        let response = encode(&request, HttpResponse::ok("<applications/>"));
        assert_eq!(read_to_string(GzDecoder::new(&response.body[..])).expect("it is gzip"), "<applications/>");
    }
}
