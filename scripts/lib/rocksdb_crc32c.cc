// RocksDB's CRC-32C, which covers every byte of the WAL, with the instructions chosen at run time.
//
// On x86-64, RocksDB chooses them when it is compiled: its library is either slow or dies of SIGILL on older and virtual
// processors. scripts/rocksdb therefore compiles it for the baseline, with this file in the place of util/crc32c.cc.

#ifndef __x86_64__
#include "util/crc32c.cc"
#else
#include <nmmintrin.h>

#include <cstring>

#include "util/crc32c.h"

#define Extend ExtendByTables
#include "util/crc32c.cc"
#undef Extend

namespace ROCKSDB_NAMESPACE::crc32c {

__attribute__((target("sse4.2"))) static uint32_t ExtendBySse42(uint32_t crc, const char* data, size_t size) {
  uint64_t state = ~crc;
  for (uint64_t word; size >= sizeof word; data += sizeof word, size -= sizeof word) {
    std::memcpy(&word, data, sizeof word);
    state = _mm_crc32_u64(state, word);
  }
  for (; size > 0; ++data, --size) {
    state = _mm_crc32_u8(static_cast<uint32_t>(state), static_cast<uint8_t>(*data));
  }
  return ~static_cast<uint32_t>(state);
}

uint32_t Extend(uint32_t crc, const char* data, size_t size) {
  return __builtin_cpu_supports("sse4.2") ? ExtendBySse42(crc, data, size) : ExtendByTables(crc, data, size);
}

}  // namespace ROCKSDB_NAMESPACE::crc32c
#endif
