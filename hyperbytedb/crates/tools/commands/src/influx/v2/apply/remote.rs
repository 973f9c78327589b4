//! Fetches the template at a URL.

use client::download::{display_url, download};
use url::Url;

use crate::go_flags::environment_variable;
use crate::influx::v2::Result;

pub(super) fn is_url(argument: &str) -> bool {
    let scheme = argument
        .split_once("://")
        .map(|(scheme, _)| scheme.to_ascii_lowercase());
    matches!(scheme.as_deref(), Some("http" | "https"))
}

/// Returns how messages name the template, and its text.
pub(super) fn fetch(argument: &str) -> Result<(String, String)> {
    let url = Url::parse(argument)
        .ok()
        .filter(|_| is_url(argument))
        .ok_or("the URL of a template must have the form https://HOST/PATH or http://HOST/PATH")?;
    let url = raw_file_url(&url).unwrap_or(url);
    let name = display_url(&url);

    let certificate = environment_variable("SSL_CERT_FILE");
    let content = download(url, certificate.as_deref())
        .map_err(|error| format!("cannot fetch {name}: {error}"))?;
    let text = String::from_utf8(content).map_err(|_| format!("{name} is not a text in UTF-8"))?;
    if text.trim_start().starts_with('<') {
        return Err(
            format!("{name} is a web page; pass the address of the template's raw file").into(),
        );
    }
    Ok((name, text))
}

/// The address of the file that a page of GitHub shows; `None` for any other address.
fn raw_file_url(page: &Url) -> Option<Url> {
    let segments: Vec<&str> = page.path_segments()?.collect();
    let (Some("github.com"), [owner, repository, "blob" | "raw" | "tree", file @ ..]) =
        (page.host_str(), segments.as_slice())
    else {
        return None;
    };
    Url::parse(&format!(
        "https://raw.githubusercontent.com/{owner}/{repository}/{}",
        file.join("/")
    ))
    .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_of_a_file_on_github_becomes_its_raw_file_and_other_addresses_stay() {
        let raw = |page: &str| raw_file_url(&Url::parse(page).unwrap()).map(String::from);

        assert_eq!(
            raw("https://github.com/ida/mill/blob/main/a%20b/mill.yml?plain=1").as_deref(),
            Some("https://raw.githubusercontent.com/ida/mill/main/a%20b/mill.yml")
        );
        assert_eq!(
            raw("https://github.com/ida/mill/releases/download/v1/mill.yml"),
            None
        );
        assert_eq!(raw("https://example.org/ida/mill/blob/main/mill.yml"), None);
    }
}
