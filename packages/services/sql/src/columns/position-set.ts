// A set of records, which takes one bit for each offset near a member.

const PAGE_OFFSETS = 4096;

export class PositionSet {
  size = 0;
  /** Bit sets of offsets, by partition and page. */
  readonly #pages = new Map<string, Uint8Array>();
  #last: { readonly partition: number; readonly page: number; readonly bits: Uint8Array } | undefined;

  /** Returns whether the record is new. */
  add(partition: number, offset: number): boolean {
    const page = Math.floor(offset / PAGE_OFFSETS);
    if (this.#last?.page !== page || this.#last.partition !== partition) {
      const key = `${partition}:${page}`;
      this.#last = { partition, page, bits: this.#pages.get(key) ?? new Uint8Array(PAGE_OFFSETS / 8) };
      this.#pages.set(key, this.#last.bits);
    }
    const { bits } = this.#last;
    const bit = offset - page * PAGE_OFFSETS;
    const mask = 1 << (bit & 7);
    if ((bits[bit >> 3]! & mask) !== 0) return false;
    bits[bit >> 3]! |= mask;
    this.size++;
    return true;
  }
}
