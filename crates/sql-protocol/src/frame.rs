//! Frames on the control socket: a 32-bit little-endian length, then one message. A frame may carry a file descriptor,
//! which travels with its first byte.

use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use bytes::Bytes;
use prost::Message;
use rustix::io::retry_on_intr;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

/// Large enough for the definitions of a million columns.
const FRAME_BYTES_MAX: usize = 64 << 20;
const HEADER_BYTES: usize = 4;

/// Sends one message, and with it a copy of `descriptor`. Only one thread may send at a time.
///
/// # Errors
/// When the message is too large or the socket fails.
pub fn send(
    mut socket: &UnixStream,
    message: &impl Message,
    descriptor: Option<BorrowedFd<'_>>,
) -> io::Result<()> {
    let length = check_length(message.encoded_len())?;
    let mut frame = Vec::with_capacity(HEADER_BYTES + length);
    frame.extend_from_slice(&(length as u32).to_le_bytes());
    message.encode(&mut frame)?;

    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if descriptor.is_some() {
        control.push(SendAncillaryMessage::ScmRights(descriptor.as_slice()));
    }
    let slices = [IoSlice::new(&frame)];
    let sent = retry_on_intr(|| sendmsg(socket, &slices, &mut control, SendFlags::NOSIGNAL))?;
    socket.write_all(&frame[sent..])
}

/// Waits for the next message and returns it with its descriptor, or `None` if the peer has closed the socket.
///
/// # Errors
/// When the socket fails, or the frame is truncated, too large or malformed.
pub fn receive<M: Message + Default>(
    mut socket: &UnixStream,
) -> io::Result<Option<(M, Option<OwnedFd>)>> {
    let mut header = [0; HEADER_BYTES];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = retry_on_intr(|| {
        let mut slices = [IoSliceMut::new(&mut header)];
        recvmsg(socket, &mut slices, &mut control, RecvFlags::CMSG_CLOEXEC)
    })?;
    if received.bytes == 0 {
        return Ok(None);
    }
    let descriptor = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
        _ => None,
    });
    socket.read_exact(&mut header[received.bytes..])?;

    let mut payload = vec![0; check_length(u32::from_le_bytes(header) as usize)?];
    socket.read_exact(&mut payload)?;
    Ok(Some((M::decode(Bytes::from(payload))?, descriptor)))
}

fn check_length(length: usize) -> io::Result<usize> {
    if length > FRAME_BYTES_MAX {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("a message of {length} bytes exceeds the limit of {FRAME_BYTES_MAX}"),
        ));
    }
    Ok(length)
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd;

    use proptest::prelude::*;

    use super::*;
    use crate::{EngineMessage, ScanOpened};

    #[test]
    fn descriptor_arrives_with_its_own_message() -> io::Result<()> {
        let (node, engine) = UnixStream::pair()?;
        let (mut writer, reader) = UnixStream::pair()?;
        send(&node, &ScanOpened { scan_id: 1 }, None)?;
        send(&node, &ScanOpened { scan_id: 2 }, Some(reader.as_fd()))?;
        writer.write_all(b"rows")?;
        drop((node, writer));

        let (first, descriptor) = receive::<ScanOpened>(&engine)?.expect("first message");
        assert_eq!((first.scan_id, descriptor.is_some()), (1, false));
        let (second, descriptor) = receive::<ScanOpened>(&engine)?.expect("second message");
        assert_eq!(second.scan_id, 2);
        let rows = io::read_to_string(UnixStream::from(descriptor.expect("a descriptor")))?;
        assert_eq!(rows, "rows");
        assert!(receive::<ScanOpened>(&engine)?.is_none());
        Ok(())
    }

    proptest! {
        #[test]
        fn truncated_frame_is_an_error(payload in prop::collection::vec(any::<u8>(), 0..64), missing in 1u32..) {
            let (mut engine, node) = UnixStream::pair()?;
            engine.write_all(&missing.saturating_add(payload.len() as u32).to_le_bytes())?;
            engine.write_all(&payload)?;
            drop(engine);
            prop_assert!(receive::<EngineMessage>(&node).is_err());
        }
    }
}
