//! Verifies the certificates of clients.
//!
//! rustls accepts only X.509 version 3, but Java also accepts version 1, which `openssl x509 -req` made by default
//! before OpenSSL 3.2. Such a certificate has no extensions that could restrict it. It is accepted here if it is within
//! its dates, and an authority of the trust store has signed it directly. Java also accepts any certificate that is itself
//! in the trust store; here it has to be within its dates, too.

use std::sync::Arc;

use anyhow::Context;
use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use tokio_rustls::rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme,
};
use x509_cert::der::{Decode as _, Encode};
use x509_cert::{Certificate, Version};

use super::ClientAuth;

#[derive(Debug)]
pub(super) struct ClientVerifier {
    of_version_3: Arc<dyn ClientCertVerifier>,
    authorities: Vec<Certificate>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ClientVerifier {
    pub(super) fn new(
        authorities: &[CertificateDer<'static>],
        client_auth: ClientAuth,
        provider: &Arc<CryptoProvider>,
    ) -> anyhow::Result<ClientVerifier> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.iter().cloned());

        let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(provider));
        let builder = if client_auth == ClientAuth::Want { builder.allow_unauthenticated() } else { builder };

        Ok(ClientVerifier {
            of_version_3: builder.build().context("ssl.trustStore has no certificate of an authority")?,
            authorities: authorities.iter().filter_map(|der| Certificate::from_der(der).ok()).collect(),
            algorithms: provider.signature_verification_algorithms,
        })
    }

    fn has_signed(&self, authority: &Certificate, certificate: &Certificate) -> bool {
        let signed = certificate.tbs_certificate();
        let Ok(message) = signed.to_der() else { return false };

        let is_named = |algorithm: &&dyn SignatureVerificationAlgorithm| {
            is_encoding_of(&algorithm.signature_alg_id(), signed.signature())
        };
        let algorithms = self.algorithms.all.iter().copied().filter(is_named);

        authority.tbs_certificate().subject() == signed.issuer()
            && is_signed_by(authority, algorithms, &message, certificate.signature().raw_bytes())
    }
}

/// Parses a certificate if it has version 1.
fn of_version_1(der: &CertificateDer<'_>) -> Option<Certificate> {
    Certificate::from_der(der).ok().filter(|certificate| certificate.tbs_certificate().version() == Version::V1)
}

/// Returns true if these are the contents of the value's encoding, which is how rustls names algorithms.
fn is_encoding_of(contents: &[u8], value: &impl Encode) -> bool {
    // A tag and a short length come first.
    value.to_der().is_ok_and(|der| der.get(2..) == Some(contents))
}

/// Verifies a signature with the key of a certificate, by any of the algorithms that are for such keys.
fn is_signed_by<'a>(
    signer: &Certificate,
    mut algorithms: impl Iterator<Item = &'a dyn SignatureVerificationAlgorithm>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = signer.tbs_certificate().subject_public_key_info();
    algorithms.any(|algorithm| {
        is_encoding_of(&algorithm.public_key_alg_id(), &key.algorithm)
            && algorithm.verify_signature(key.subject_public_key.raw_bytes(), message, signature).is_ok()
    })
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.of_version_3.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.of_version_3.root_hint_subjects()
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.of_version_3.supported_verify_schemes()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let pinned = Certificate::from_der(end_entity).ok().filter(|own| self.authorities.contains(own));
        let is_pinned = pinned.is_some();
        let Some(certificate) = pinned.or_else(|| of_version_1(end_entity)) else {
            return self.of_version_3.verify_client_cert(end_entity, intermediates, now);
        };

        let validity = certificate.tbs_certificate().validity();
        if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
            Err(CertificateError::NotValidYet.into())
        } else if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
            Err(CertificateError::Expired.into())
        } else if is_pinned || self.authorities.iter().any(|authority| self.has_signed(authority, &certificate)) {
            Ok(ClientCertVerified::assertion())
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(certificate) = of_version_1(der) else {
            return self.of_version_3.verify_tls12_signature(message, der, signed);
        };

        let of_scheme = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = of_scheme.flat_map(|(_, algorithms)| algorithms.iter().copied());
        match is_signed_by(&certificate, algorithms, message, signed.signature()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(certificate) = of_version_1(der) else {
            return self.of_version_3.verify_tls13_signature(message, der, signed);
        };

        let key = certificate.tbs_certificate().subject_public_key_info().to_der();
        let key = key.map_err(|_| CertificateError::BadEncoding)?;
        verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }
}
