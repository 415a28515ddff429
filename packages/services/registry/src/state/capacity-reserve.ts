// Keeps one client from filling the registry for all others. The last quarter of the memory limit is a
// reserve, of which each owner may use only a part.
//
// Invariant: the topic does not record who registered a schema, so each process counts the use of the reserve
// since it loaded the topic.
import { RegistryError } from './registry-error.ts';

const RESERVE_FRACTION = 1 / 4;
/** The fraction of the reserve that one owner may use. */
const OWNER_FRACTION = 1 / 8;

export class CapacityReserve {
  readonly #maxBytes: number;
  readonly #usedByOwner = new Map<string, number>();

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** @throws RegistryError if the state has reached the reserve, and the owner has used its part */
  check(owner: string, stateBytes: number): void {
    if (this.#reserveUsed(stateBytes) === 0) this.#usedByOwner.clear();
    const limit = Math.floor(this.#maxBytes * RESERVE_FRACTION * OWNER_FRACTION);
    if ((this.#usedByOwner.get(owner) ?? 0) >= limit)
      throw new RegistryError(
        'OPERATION_NOT_PERMITTED',
        `The registry uses ${stateBytes} of its ${this.#maxBytes} bytes, and the rest is reserved for clients ` +
          `other than '${owner}'. Delete unused subjects permanently.`,
      );
  }

  /** Counts a write of the owner that changed the size of the state. */
  charge(owner: string, bytesBefore: number, bytesAfter: number): void {
    const added = this.#reserveUsed(bytesAfter) - this.#reserveUsed(bytesBefore);
    if (added > 0) this.#usedByOwner.set(owner, (this.#usedByOwner.get(owner) ?? 0) + added);
  }

  #reserveUsed(stateBytes: number): number {
    return Math.max(0, stateBytes - this.#maxBytes * (1 - RESERVE_FRACTION));
  }
}
