//! The rate limit that all streams of a session share.

use std::time::Duration;

use tokio::sync::Mutex;

pub struct RateLimit {
    /// 0 for no limit.
    bytes_per_second: u64,
    /// Is locked during a pause, so that the pauses of all streams add up.
    pause: Mutex<()>,
}

impl RateLimit {
    pub fn new(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second,
            pause: Mutex::default(),
        }
    }

    /// Pauses for as long as so many bytes may take.
    pub async fn wait(&self, bytes: usize) {
        if self.bytes_per_second > 0 {
            let _pause = self.pause.lock().await;
            let seconds = bytes as f64 / self.bytes_per_second as f64;
            tokio::time::sleep(Duration::from_secs_f64(seconds)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_streams_share_the_limit() {
        let limit = RateLimit::new(1000);
        let started_at = tokio::time::Instant::now();

        tokio::join!(limit.wait(2000), limit.wait(3000));

        assert_eq!(started_at.elapsed().as_secs(), 5);
    }
}
