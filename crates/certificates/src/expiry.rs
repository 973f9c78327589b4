//! Reads the expiry time of a certificate, which the TLS library checks but does not return.

use x509_cert::der::{AnyRef, Decode, Encode, Tag, Tagged};
use x509_cert::time::Time;

/// The expiry time of a certificate in seconds since 1970; `None` if it cannot be read.
pub fn expiry_time(certificate: &[u8]) -> Option<i64> {
    // Only this one field is decoded. The library's `Certificate` rejects some certificates that TLS clients accept,
    // such as those that are valid from before 1970.
    let elements = |sequence| AnyRef::decode_as::<Vec<AnyRef<'_>>>(sequence).ok();
    let signed_part = *elements(AnyRef::from_der(certificate).ok()?)?.first()?;
    // The signature algorithm and the issuer precede the validity (RFC 5280, section 4.1).
    let fields = elements(signed_part)?.into_iter();
    let validity = fields.filter(|field| field.tag() == Tag::Sequence).nth(2)?;
    let not_after = elements(validity)?.get(1)?.to_der().ok()?;
    let not_after = Time::from_der(&not_after).ok()?;
    i64::try_from(not_after.to_unix_duration().as_secs()).ok()
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    use super::*;

    /// Expires before 2050, so the year has two digits.
    const UTC_TIME: &str = "-----BEGIN CERTIFICATE-----
MIIBLDCB36ADAgECAhRtJtFQl7BrIFUbAvfrAZj6lFaGMjAFBgMrZXAwDDEKMAgG
A1UEAwwBYTAeFw0yNjEyMjYwNjI3MjZaFw0zNjEyMjMwNjI3MjZaMAwxCjAIBgNV
BAMMAWEwKjAFBgMrZXADIQCiqeDuGpen6i6CJ8u3prl5R1rXmHRT2YB91JcUZOMC
SKNTMFEwHQYDVR0OBBYEFIN/vpiLdr5nAL9YyvvbOR5/ADNlMB8GA1UdIwQYMBaA
FIN/vpiLdr5nAL9YyvvbOR5/ADNlMA8GA1UdEwEB/wQFMAMBAf8wBQYDK2VwA0EA
JQpskG7X3nGcvnoHtmhHhV1m7+Zj7n+FKdhpoG54e7PxJPCaKiWOjBtz1FWHikyP
IT2WgiXRJvU/GyiRZKH8Dw==
-----END CERTIFICATE-----";

    /// Expires after 2050. Its serial number is longer than RFC 5280 allows.
    const GENERALIZED_TIME: &str = "-----BEGIN CERTIFICATE-----
MIIBMjCB5aADAgECAhh/f39/f39/f39/f39/f39/f39/f39/f38wBQYDK2VwMAwx
CjAIBgNVBAMMAWEwIBcNMjYxMjI2MDYyNzI2WhgPMjEyNjEyMDIwNjI3MjZaMAwx
CjAIBgNVBAMMAWEwKjAFBgMrZXADIQDtjQLj12H1QCbeKvqLxkeLOOLubwuaY8cp
u0/KjPQ5B6NTMFEwHQYDVR0OBBYEFK4RcZ5FOIRosrvwgZ675dIEkuAcMB8GA1Ud
IwQYMBaAFK4RcZ5FOIRosrvwgZ675dIEkuAcMA8GA1UdEwEB/wQFMAMBAf8wBQYD
K2VwA0EAvH7MJzvKQIp/fjyuIVnERp2JCcklIk8FmlfQ6dGQ5oQ0y1hfdoFiFjiM
UQIgCb+56byvIg6hAWtK1GALuIEbBQ==
-----END CERTIFICATE-----";

    #[test]
    fn expiry_is_parsed_from_utc_and_generalized_time() {
        // The times are those of `openssl x509 -enddate`.
        for (pem, expected) in [(UTC_TIME, 2_113_626_446), (GENERALIZED_TIME, 4_951_866_446)] {
            let certificate = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
            assert_eq!(expiry_time(&certificate), Some(expected));
            // A truncated certificate must return `None` instead of panicking.
            for length in 0..certificate.len() {
                assert_eq!(expiry_time(&certificate[..length]), None);
            }
        }
    }

    #[test]
    fn expiry_is_read_when_validity_starts_before_1970() {
        let mut der = CertificateDer::from_pem_slice(UTC_TIME.as_bytes())
            .unwrap()
            .to_vec();
        let not_before = der.windows(6).position(|date| date == b"261226").unwrap();
        der[not_before..not_before + 2].copy_from_slice(b"69");
        assert_eq!(expiry_time(&der), Some(2_113_626_446));
    }
}
