//! Connections with latency.

use std::time::Duration;

use replicator::sockets::{IoFuture, Listener, Sockets, Stream, TcpSockets};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Delays all bytes by this duration, in both directions.
pub struct SlowSockets(pub Duration);

impl Sockets for SlowSockets {
    fn listen<'a>(&'a self, address: &'a str) -> IoFuture<'a, Box<dyn Listener>> {
        TcpSockets.listen(address)
    }

    fn connect<'a>(&'a self, address: &'a str) -> IoFuture<'a, Stream> {
        Box::pin(async move {
            let remote = TcpSockets.connect(address).await?;
            let (local, inner) = tokio::io::duplex(1 << 20);
            let (remote_reader, remote_writer) = tokio::io::split(remote);
            let (local_reader, local_writer) = tokio::io::split(inner);
            tokio::spawn(forward_delayed(local_reader, remote_writer, self.0));
            tokio::spawn(forward_delayed(remote_reader, local_writer, self.0));
            Ok(Box::new(local) as Stream)
        })
    }
}

async fn forward_delayed<A, B>(mut reader: ReadHalf<A>, mut writer: WriteHalf<B>, latency: Duration)
where
    A: tokio::io::AsyncRead + Send + 'static,
    B: tokio::io::AsyncWrite + Send + 'static,
{
    let (sender, mut in_flight) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    let reading = async move {
        let mut bytes = vec![0; 64 << 10];
        while let Ok(length @ 1..) = reader.read(&mut bytes).await {
            let _sent = sender.send((Instant::now() + latency, bytes[..length].to_vec()));
        }
    };
    let writing = async move {
        while let Some((due, bytes)) = in_flight.recv().await {
            tokio::time::sleep_until(due).await;
            if writer.write_all(&bytes).await.is_err() {
                return;
            }
        }
        let _closed = writer.shutdown().await;
    };
    tokio::join!(reading, writing);
}
