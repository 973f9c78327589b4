//! A minimal HTTP/1.1 client for tests that need what client libraries do not offer: stopping in the middle of a
//! request, sending byte by byte, or holding thousands of connections.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Longer than the timeouts of a request, but well below `server.idle_timeout_secs`, which closes any connection.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A connection whose responses are read in order.
#[derive(Debug)]
pub struct RawConnection<S> {
    stream: BufReader<S>,
}

/// A response.
#[derive(Debug)]
pub struct RawReply {
    pub status: u16,
    /// The headers, with names in lower case. The status line is not included.
    pub headers: Vec<(String, String)>,
    pub body: String,
}

impl RawConnection<TcpStream> {
    /// # Errors
    /// When the connection fails.
    pub fn connect(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        stream.set_nodelay(true)?;
        Ok(Self::new(stream))
    }

    /// A second handle to the connection, for sending.
    #[must_use]
    pub fn sender(&self) -> TcpStream {
        self.stream
            .get_ref()
            .try_clone()
            .expect("a second socket handle")
    }
}

impl<S: Read + Write> RawConnection<S> {
    #[must_use]
    pub fn new(stream: S) -> Self {
        Self {
            stream: BufReader::new(stream),
        }
    }

    /// Sends bytes unchanged.
    ///
    /// # Errors
    /// When the other side has closed the connection.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.get_mut().write_all(bytes)?;
        self.stream.get_mut().flush()
    }

    /// Sends a whole request.
    ///
    /// # Errors
    /// When the other side has closed the connection.
    pub fn send_request(&mut self, method: &str, target: &str, body: &str) -> io::Result<()> {
        let request = format!(
            "{method} {target} HTTP/1.1\r\nHost: test\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.send(request.as_bytes())
    }

    /// Sends a request and reads the response.
    ///
    /// # Errors
    /// When the other side has closed the connection.
    pub fn request(&mut self, method: &str, target: &str, body: &str) -> io::Result<RawReply> {
        self.send_request(method, target, body)?;
        self.read_reply()
    }

    /// Reads the next response.
    ///
    /// # Errors
    /// When no valid response arrives.
    pub fn read_reply(&mut self) -> io::Result<RawReply> {
        let status = self.read_line()?;
        let status = status
            .split(' ')
            .nth(1)
            .and_then(|code| code.parse().ok())
            .ok_or_else(|| io::Error::other(format!("no status: {status:?}")))?;
        let mut headers = Vec::new();
        loop {
            let line = self.read_line()?;
            let Some((name, value)) = line.split_once(':') else {
                break;
            };
            headers.push((name.to_ascii_lowercase(), value.trim().to_string()));
        }
        let length = headers
            .iter()
            .find(|(name, _)| name == "content-length")
            .and_then(|(_, value)| value.parse().ok())
            .unwrap_or(0);
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body)?;
        Ok(RawReply {
            status,
            headers,
            body: String::from_utf8_lossy(&body).into_owned(),
        })
    }

    /// Reads to the end of the connection.
    ///
    /// # Errors
    /// When the connection does not end within the timeout.
    pub fn read_to_end(&mut self) -> io::Result<String> {
        let mut bytes = Vec::new();
        self.stream.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn read_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(line.trim_end().to_string())
    }
}

impl RawReply {
    /// The value of a header, or an empty string.
    #[must_use]
    pub fn header(&self, name: &str) -> &str {
        self.headers
            .iter()
            .find(|(key, _)| key == name)
            .map_or("", |(_, value)| value)
    }
}
