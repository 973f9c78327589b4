//! A buffer that grows without moving its bytes, so that it is in memory only once.

/// The size of a piece. It is that of a chunk of a response.
const PIECE_BYTES: usize = 64 << 10;

/// Bytes in pieces. The caller appends to `tail`, and calls [`PieceBuffer::cut_tail`] in between.
#[derive(Debug, Default)]
pub struct PieceBuffer {
    pieces: Vec<Vec<u8>>,
    /// The offset after each piece.
    ends: Vec<usize>,
    pub tail: Vec<u8>,
}

impl PieceBuffer {
    pub fn len(&self) -> usize {
        self.tail_offset() + self.tail.len()
    }

    fn tail_offset(&self) -> usize {
        self.ends.last().copied().unwrap_or(0)
    }

    fn push_piece(&mut self, piece: Vec<u8>) {
        self.ends.push(self.tail_offset() + piece.len());
        self.pieces.push(piece);
    }

    /// Moves whole pieces out of the tail. They are copied, because the tail has spare capacity.
    #[inline]
    pub fn cut_tail(&mut self) {
        if self.tail.len() < PIECE_BYTES {
            return;
        }

        let mut tail = std::mem::take(&mut self.tail);
        for piece in tail.as_chunks::<PIECE_BYTES>().0 {
            self.push_piece(piece.to_vec());
        }
        tail.drain(..tail.len() - tail.len() % PIECE_BYTES);
        self.tail = tail;
    }

    /// Overwrites bytes that were appended before.
    pub fn overwrite(&mut self, offset: usize, bytes: &[u8]) {
        for (offset, byte) in (offset..).zip(bytes) {
            let index = self.ends.partition_point(|end| *end <= offset);
            let start = index
                .checked_sub(1)
                .map_or(0, |previous| self.ends[previous]);
            let piece = self.pieces.get_mut(index).unwrap_or(&mut self.tail);
            piece[offset - start] = *byte;
        }
    }

    /// Appends another buffer, without copying its pieces.
    pub fn append(&mut self, other: PieceBuffer) {
        if !other.pieces.is_empty() && !self.tail.is_empty() {
            let tail = std::mem::take(&mut self.tail);
            self.push_piece(tail);
        }
        for piece in other.pieces {
            self.push_piece(piece);
        }

        self.tail.extend_from_slice(&other.tail);
        self.cut_tail();
    }

    /// Appends the bytes to an output that consists of `pieces`, followed by `out`.
    pub fn move_to(self, pieces: &mut Vec<Vec<u8>>, out: &mut Vec<u8>) {
        if !self.pieces.is_empty() && !out.is_empty() {
            pieces.push(std::mem::take(out));
        }
        pieces.extend(self.pieces);
        out.extend_from_slice(&self.tail);
    }
}

#[cfg(test)]
mod tests {
    use test_support::random::{SeededRng, seed_or};

    use super::*;

    /// Appends and overwrites random bytes, in a new buffer and in a vector.
    fn random_buffer(rng: &mut SeededRng) -> (PieceBuffer, Vec<u8>) {
        let mut buffer = PieceBuffer::default();
        let mut model = Vec::new();
        for _ in 0..rng.below(5) {
            let max_len = [9, PIECE_BYTES, 3 * PIECE_BYTES][rng.below(3)];
            let bytes = vec![rng.below(256) as u8; 4 + rng.below(max_len)];
            buffer.tail.extend_from_slice(&bytes);
            buffer.cut_tail();
            model.extend_from_slice(&bytes);

            // Some of these cross the end of a piece.
            let offset = (rng.below(4) * PIECE_BYTES)
                .saturating_sub(rng.below(5))
                .min(model.len() - 4);
            buffer.overwrite(offset, b"size");
            model[offset..offset + 4].copy_from_slice(b"size");
        }
        (buffer, model)
    }

    #[test]
    fn pieces_hold_the_same_bytes_as_a_vector() {
        let rng = &mut SeededRng::new(seed_or(1));
        let mut pieces = Vec::new();
        let mut out = Vec::new();
        let mut expected = Vec::new();

        for _ in 0..50 {
            let (mut buffer, mut model) = random_buffer(rng);
            let (other, other_model) = random_buffer(rng);
            buffer.append(other);
            model.extend(other_model);
            assert_eq!(buffer.len(), model.len());

            buffer.move_to(&mut pieces, &mut out);
            expected.extend(model);
        }

        pieces.push(out);
        assert!(pieces.concat() == expected);
    }
}
