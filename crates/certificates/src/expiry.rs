//! Reads when certificates expire, which the TLS library checks but does not return, and decides when to warn of it.
//! Times are in seconds since 1970.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustls::pki_types::CertificateDer;
use x509_cert::der::{AnyRef, Decode, Encode, Tag, Tagged};
use x509_cert::time::Time;

const DAY_SECONDS: i64 = 86_400;
/// The longest time before an expiry in which it is announced.
const MAX_NOTICE_SECONDS: i64 = 14 * DAY_SECONDS;
/// An expiry is announced only in this last fraction of a certificate's life. A short-lived one is renewed before that.
const NOTICE_DIVISOR: i64 = 10;

/// The time in which a certificate is valid.
#[derive(Debug, Clone, Copy)]
struct Validity {
    not_before: i64,
    not_after: i64,
}

impl Validity {
    /// Returns `None` if the expiry time cannot be read.
    fn read(certificate: &[u8]) -> Option<Self> {
        // Only this one field is decoded. The library's `Certificate` rejects some certificates that TLS clients
        // accept, such as those that are valid from before 1970.
        let elements = |sequence| AnyRef::decode_as::<Vec<AnyRef<'_>>>(sequence).ok();
        let signed_part = *elements(AnyRef::from_der(certificate).ok()?)?.first()?;
        // The signature algorithm and the issuer precede the validity (RFC 5280, section 4.1).
        let fields = elements(signed_part)?.into_iter();
        let validity = fields.filter(|field| field.tag() == Tag::Sequence).nth(2)?;
        let times = elements(validity)?;

        Some(Self {
            // A time before 1970 cannot be read, and gives the same notice as 1970.
            not_before: read_time(*times.first()?).unwrap_or(0),
            not_after: read_time(*times.get(1)?)?,
        })
    }

    fn is_ending_at(self, now: i64) -> bool {
        let notice = (self.not_after - self.not_before) / NOTICE_DIVISOR;
        self.not_after - now < notice.clamp(1, MAX_NOTICE_SECONDS)
    }
}

fn read_time(element: AnyRef<'_>) -> Option<i64> {
    let time = Time::from_der(&element.to_der().ok()?).ok()?;
    i64::try_from(time.to_unix_duration().as_secs()).ok()
}

fn now() -> i64 {
    let since_1970 = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    i64::try_from(since_1970.as_secs()).unwrap_or(i64::MAX)
}

/// When the certificates in one file expire.
#[derive(Debug, Clone, Default)]
pub struct CertificateExpiry {
    path: PathBuf,
    validities: Vec<Validity>,
}

impl CertificateExpiry {
    pub(crate) fn new(path: &Path, chain: &[CertificateDer<'_>]) -> Self {
        let validities = chain
            .iter()
            .filter_map(|certificate| Validity::read(certificate));
        Self {
            path: path.to_path_buf(),
            validities: validities.collect(),
        }
    }

    /// The earliest expiry time; 0 if none can be read.
    #[must_use]
    pub fn earliest(&self) -> i64 {
        let times = self.validities.iter().map(|validity| validity.not_after);
        times.min().unwrap_or_default()
    }

    /// Returns a message if a certificate has expired.
    #[must_use]
    pub fn expired_message(&self) -> Option<String> {
        let now = now();
        self.warning_at(now).filter(|_| self.earliest() <= now)
    }

    /// Returns a message if a certificate has expired, or is in the last tenth of its life and has under 14 days left.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        self.warning_at(now())
    }

    fn warning_at(&self, now: i64) -> Option<String> {
        let expires_at = self
            .validities
            .iter()
            .filter(|validity| validity.is_ending_at(now))
            .map(|validity| validity.not_after)
            .min()?;

        let verb = if expires_at > now {
            "expires"
        } else {
            "expired"
        };
        Some(format!(
            "TLS: the certificate {} {verb} on {}: replace it",
            self.path.display(),
            chrono::DateTime::from_timestamp(expires_at, 0)?.format("%Y-%m-%d %H:%M UTC")
        ))
    }
}

/// Limits how often a [`CertificateExpiry::warning`] is logged.
#[derive(Debug, Default)]
pub struct ExpiryReminder {
    last_warning: String,
    logged_at: i64,
}

impl ExpiryReminder {
    /// Returns true for a new warning, and then once a day.
    pub fn is_due(&mut self, warning: &str) -> bool {
        self.is_due_at(warning, now())
    }

    fn is_due_at(&mut self, warning: &str, now: i64) -> bool {
        let is_due = warning != self.last_warning || (now - self.logged_at).abs() >= DAY_SECONDS;
        if is_due {
            warning.clone_into(&mut self.last_warning);
            self.logged_at = now;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject;

    use super::*;

    fn expiry_time(certificate: &[u8]) -> Option<i64> {
        Some(Validity::read(certificate)?.not_after)
    }

    /// A chain whose certificates are valid for these ranges of days since 1970.
    fn chain(days: &[(i64, i64)]) -> CertificateExpiry {
        let validities = days.iter().map(|(first, last)| Validity {
            not_before: first * DAY_SECONDS,
            not_after: last * DAY_SECONDS,
        });
        CertificateExpiry {
            path: "own.pem".into(),
            validities: validities.collect(),
        }
    }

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

    #[test]
    fn warning_begins_in_the_last_tenth_of_a_life_and_with_under_fourteen_days_left() {
        for (days, first_second) in [(10, 9 * DAY_SECONDS), (365, 351 * DAY_SECONDS)] {
            let expiry = chain(&[(0, days)]);
            assert_eq!(expiry.warning_at(first_second), None, "{days}");
            assert!(expiry.warning_at(first_second + 1).is_some(), "{days}");
        }
    }

    #[test]
    fn warning_names_the_earliest_expiry_among_the_certificates_that_are_near_theirs() {
        let expiry = chain(&[(360, 362), (0, 365)]);
        assert_eq!(expiry.earliest(), 362 * DAY_SECONDS);
        assert_eq!(
            expiry.warning_at(360 * DAY_SECONDS).unwrap(),
            "TLS: the certificate own.pem expires on 1971-01-01 00:00 UTC: replace it"
        );
        assert_eq!(
            expiry.warning_at(362 * DAY_SECONDS).unwrap(),
            "TLS: the certificate own.pem expired on 1970-12-29 00:00 UTC: replace it"
        );
    }

    #[test]
    fn only_a_certificate_that_has_expired_has_an_expired_message() {
        assert!(chain(&[(0, 1)]).expired_message().is_some());
        assert_eq!(chain(&[(0, 376_200)]).expired_message(), None);
        assert_eq!(chain(&[]).expired_message(), None);
    }

    #[test]
    fn reminder_is_due_for_a_new_warning_and_then_daily() {
        let mut reminder = ExpiryReminder::default();
        let due_hours: Vec<i64> = (0..60)
            .filter(|hour| {
                let warning = if *hour < 30 { "expires" } else { "expired" };
                reminder.is_due_at(warning, hour * 3600)
            })
            .collect();
        assert_eq!(due_hours, [0, 24, 30, 54]);
    }
}
