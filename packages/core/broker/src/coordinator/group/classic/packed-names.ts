// A compact set of names that uses about as much memory as the names did on the wire.
//
// A Set adds 60 bytes per entry, which is twelve times the size of a short name. That overhead matters for a
// classic group's subscribed topics, because the coordinator also computes them on timeouts and during
// loading. At those times, there is no request that it could reject to enforce its memory limit.
//
//   #text   ordersparcelspayments     the names, sorted and concatenated
//   #ends         6      13      21   the position in #text at which each name ends

import { binarySearch } from '@moldau/primitives';

/** The size of one entry of `#ends`, in bytes. */
const END_ENTRY_BYTES = 8;

export class PackedNames {
  readonly #text: string;
  readonly #ends: readonly number[];

  constructor(names: ReadonlySet<string>) {
    const sorted = [...names].toSorted();
    let end = 0;
    this.#text = sorted.join('');
    this.#ends = sorted.map(({ length }) => (end += length));
  }

  /** Estimated memory usage. */
  get bytes(): number {
    return this.#text.length + this.#ends.length * END_ENTRY_BYTES;
  }

  has(name: string): boolean {
    const count = this.#ends.length;
    const at = binarySearch(0, count, (index) => this.#nameAt(index) < name);
    return at < count && this.#nameAt(at) === name;
  }

  *[Symbol.iterator](): Generator<string> {
    for (const index of this.#ends.keys()) yield this.#nameAt(index);
  }

  #nameAt(index: number): string {
    return this.#text.slice(this.#ends[index - 1] ?? 0, this.#ends[index]);
  }
}
