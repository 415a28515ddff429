// Triggers minor garbage collections while large records arrive, so that response buffers are freed cheaply.
//
// A response buffer is stored outside the V8 heap. V8 runs a minor GC (about 1 ms) when the young generation
// is full, and a full GC (about 25 ms of CPU) after about 30 MB of external allocations.
// - Decoding small records creates many objects. These fill the young generation, so a minor GC frees the
//   response buffer.
// - Decoding large records creates few objects, so the response buffer is not freed until a full GC.
//
// For large records, this class allocates short-lived garbage so that the young generation fills anyway. With
// 10 KB records, this saves a third of the CPU time and 25 MB of memory. The number of full GCs per 1.5 GB
// fetched drops from 55 to at most three.
//
// Invariants:
// - No garbage is allocated if decoding the records already fills the young generation fast enough.
// - The total garbage is at most HEAP_BYTES_PER_RESPONSE_BYTE times the bytes received.

import type { FetchResponseSize } from './fetch-sizer.ts';

/** The heap bytes to allocate per response byte, so that minor GCs run often enough to free the responses. */
const HEAP_BYTES_PER_RESPONSE_BYTE = 3 / 8;
/** Heap bytes that one record allocates: the record, its value view and the iterator result. */
const BYTES_PER_RECORD = 300;
/** The minimum amount of garbage to allocate in one go. Smaller amounts accumulate in `#deficit`. */
const MIN_ALLOCATION_BYTES = 256 * 1024;
/** Size of one garbage array, far below V8's large-object threshold. */
const ARRAY_BYTES = 8 * 1024;
const POINTER_BYTES = 8;

export class MinorGcTrigger {
  readonly #allocate: (bytes: number) => void;
  #deficit = 0;

  /** @param allocate allocates the given number of bytes of garbage */
  constructor(allocate: (bytes: number) => void = allocateGarbage) {
    this.#allocate = allocate;
  }

  /**
   * Called for each Fetch response. Allocates garbage if decoding its records will not allocate enough heap
   * memory.
   */
  onResponse({ bytes, records }: FetchResponseSize): void {
    this.#deficit = Math.max(
      0,
      this.#deficit + bytes * HEAP_BYTES_PER_RESPONSE_BYTE - records * BYTES_PER_RECORD,
    );
    if (this.#deficit < MIN_ALLOCATION_BYTES) return;
    this.#allocate(this.#deficit);
    this.#deficit = 0;
  }
}

/** Storing each array here makes it escape, so that V8 cannot optimize the allocation away. */
const sink: { array: unknown } = { array: undefined };

function allocateGarbage(bytes: number): void {
  for (let allocated = 0; allocated < bytes; allocated += ARRAY_BYTES) {
    // oxlint-disable-next-line unicorn/no-new-array -- never filled, and `Array.from` costs twenty times as much
    sink.array = new Array(ARRAY_BYTES / POINTER_BYTES);
  }
  sink.array = undefined;
}
