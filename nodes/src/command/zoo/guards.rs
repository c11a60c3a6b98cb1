//! The keys of `zoo.cfg` that forbid something which this server would allow. With a mere warning, it would be open by
//! surprise.

/// The reason for which such a key stops the start.
pub(super) const UNSUPPORTED: &str = "this protection is not supported: remove the key to run without it";

/// The keys that forbid something, unless their value switches them off.
const SWITCHES: &[&str] = &[
    "connection_throttle_tokens",
    "enforce.auth.enabled",
    "enforceQuota",
    "ensembleAuthName",
    "fips-mode",
    "largeRequestThreshold",
    "maxCnxns",
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "sessionRequireClientSASLAuth",
    "sslQuorum",
];

/// The default of `jute.maxbuffer`, which is this server's limit on a request.
const MAX_BUFFER: u64 = 0xfffff;

/// The beginnings of the keys about TLS, and of those among them that keep no client from the secure port.
const OF_TLS: &[&str] = &["ssl.", "jdk.tls.", "com.sun.net.ssl.", "java.security.properties"];
const HARMLESS_OF_TLS: &[&str] = &[
    "jdk.tls.client.",
    "jdk.tls.ephemeralDHKeySize",
    "jdk.tls.rejectClientInitiatedRenegotiation",
    "ssl.handshakeDetectionTimeoutMillis",
    "ssl.hostnameVerification",
    "ssl.keyStore.",
    "ssl.quorum.",
    "ssl.sslProvider",
    "ssl.trustStore.",
];

/// Returns true for a key that switches a protection on or off.
pub(super) fn is_switch(key: &str) -> bool {
    SWITCHES.contains(&key)
}

/// Returns true if a key that has no effect here forbids something in ZooKeeper.
pub(super) fn forbids(key: &str, value: &str) -> bool {
    match key {
        "DigestAuthenticationProvider.digestAlg" => !value.replace('-', "").eq_ignore_ascii_case("SHA1"),
        "jute.maxbuffer" => java_number(value).is_some_and(|bytes| bytes < MAX_BUFFER),
        _ => is_switch(key) && !is_off(value),
    }
}

/// Returns true if such a key may restrict the secure port. A key that is not known does, since releases add more.
pub(super) fn restricts_tls(key: &str, value: &str) -> bool {
    let begins_with = |starts: &[&str]| starts.iter().any(|start| key.starts_with(start));
    begins_with(OF_TLS)
        && !begins_with(HARMLESS_OF_TLS)
        && !is_off(value)
        && (key, value) != ("ssl.authProvider", "x509")
}

/// Parses a number as Java's `Integer.decode` does.
fn java_number(text: &str) -> Option<u64> {
    let prefixes = [("0x", 16), ("0X", 16), ("#", 16), ("0", 8), ("", 10)];
    prefixes.into_iter().find_map(|(prefix, radix)| u64::from_str_radix(text.strip_prefix(prefix)?, radix).ok())
}

fn is_off(value: &str) -> bool {
    matches!(value.to_ascii_lowercase().as_str(), "" | "false" | "no" | "0" | "-1")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_value_that_forbids_something_stops_the_start() {
        for (key, stopping, harmless) in [
            ("enforceQuota", "TRUE", "false"),
            ("maxCnxns", "100", "0"),
            ("jute.maxbuffer", "#400", "4194304"),
            ("DigestAuthenticationProvider.digestAlg", "SHA3-256", "SHA-1"),
            ("ssl.crl", "true", "false"),
            ("ssl.authProvider", "own", "x509"),
        ] {
            let stops = |value| forbids(key, value) || restricts_tls(key, value);
            assert_eq!([stopping, harmless].map(stops), [true, false], "{key}");
        }
    }
}
