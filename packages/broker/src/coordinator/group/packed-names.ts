// A set of names that takes about as much memory as the names did on the wire. In a Set each takes 60 bytes more, which for short ones is twelve times as
// much; and nobody can be asked for room when what a classic group subscribes to is worked out by a timer, or at a start.
//
//   #text   ordersparcelspayments     in order
//   #ends         6      13      21

/** Its place in `#ends`. */
const NAME_BYTES = 8;

export class PackedNames {
  readonly #text: string;
  readonly #ends: readonly number[];

  constructor(names: ReadonlySet<string>) {
    const inOrder = [...names].toSorted();
    let end = 0;
    this.#text = inOrder.join('');
    this.#ends = inOrder.map(({ length }) => (end += length));
  }

  /** What it takes in memory, as an estimate. */
  get bytes(): number {
    return this.#text.length + this.#ends.length * NAME_BYTES;
  }

  has(name: string): boolean {
    let [low, high] = [0, this.#ends.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.#at(middle);
      if (found === name) return true;
      if (found < name) low = middle + 1;
      else high = middle;
    }
    return false;
  }

  *[Symbol.iterator](): Generator<string> {
    for (const index of this.#ends.keys()) yield this.#at(index);
  }

  #at(index: number): string {
    return this.#text.slice(this.#ends[index - 1] ?? 0, this.#ends[index]);
  }
}
