// A reference-counted buffer that holds record batches and returns to its pool after the last release.
//
// Allocating a buffer per request is the largest cost on a busy broker. The kernel zeroes every new page, and
// the garbage collector frees the memory late.
//
//   request received -> +1 (request)      response sent     -> -1
//   batch appended   -> +1 (log tail)     evicted from tail -> -1      at 0: back to the pool
//   batch read       -> +1 (reader)       response sent     -> -1
//
// Invariants:
// - Code that stores or passes on a view of the buffer holds a reference.
// - Each reference is released once, after its last use. A missed release is harmless, because the buffer is
//   garbage collected. An early release corrupts data.

export interface PooledBuffer {
  /** Adds a reference. The reference count must be above zero. */
  retain(): void;
  /** Drops a reference. The caller must not access the bytes afterwards. */
  release(): void;
}
