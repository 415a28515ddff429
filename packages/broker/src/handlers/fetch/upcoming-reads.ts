// Looks ahead in the partitions of a fetch. They are read one after the other, since each gets the room that those before have left; from an object store that
// would be a round trip for each. So the next few are announced while one is read.
//
//   [ read ][ read ][ being read ][ announced ][ announced ][ ... ]        as many as the answer has room for, if each is full
//
// Must stay true: a pass walks over its partitions once more at most.

const MAX_AHEAD = 8;

export class UpcomingReads<Target> {
  readonly #targets: Iterator<Target>;
  readonly #announce: (target: Target) => void;
  #passed = 0;

  constructor(targets: Iterable<Target>, announce: (target: Target) => void) {
    this.#targets = targets[Symbol.iterator]();
    this.#announce = announce;
  }

  /** The `number`th is being read, counted from 1, and `fitting` more would have room behind it. */
  reading(number: number, fitting: number): void {
    const last = number + Math.min(MAX_AHEAD, Math.floor(fitting));
    while (this.#passed < last) {
      const next = this.#targets.next();
      if (next.done === true) return;
      this.#passed += 1;
      if (this.#passed > number) this.#announce(next.value);
    }
  }
}
