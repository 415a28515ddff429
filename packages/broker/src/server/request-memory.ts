// Accounts for one connection's complete and partial requests in the shared request memory pools.
//
// - A frame that arrives in one chunk is counted on arrival.
// - A frame that spans chunks reserves its full size when it begins. Reading pauses until the reservation is
//   granted.
// - The memory is released when the request completes or is dropped.
//
// Invariants: each frame is counted exactly once, from its first byte until it is finished, even if the
// connection closes first.
import type { Hold, Holder } from '../fairness/memory-account.ts';
import { shareOfOne, type ConnectionAccounts } from './connection-accounts.ts';

export class RequestMemory {
  readonly #accounts: ConnectionAccounts;
  readonly #holder: Holder;
  readonly #resume: () => void;
  /** Keyed by pool. */
  readonly #holds = new Map<object, Hold>();
  /** The reservation for the previous request. The next request is assumed to be of similar size. */
  #last: Hold;
  /** The bytes reserved for the partly received frame. */
  #half = 0;
  /** True while waiting for the pool, either for a partial frame or for any free capacity. */
  #asks = false;
  #closed = false;

  /** @param resume called when a pending reservation is granted */
  constructor(accounts: ConnectionAccounts, holder: Holder, resume: () => void) {
    this.#accounts = accounts;
    this.#holder = holder;
    this.#resume = resume;
    this.#last = this.#hold(0);
  }

  /**
   * Returns true if reading must pause. Call it after every read and every finished request.
   *
   * @param partialSize the size of the partly received frame, or 0
   */
  mustWait(half: number): boolean {
    if (this.#asks) return true;
    if (half > 0) return this.#half === 0 && !this.#ask(this.#hold(half), half);
    const { account, bytes } = this.#last;
    if (bytes > shareOfOne(account)) return true;
    return account.full && !this.#ask(this.#last, 0);
  }

  /** Records a completely received frame. */
  received(bytes: number): void {
    this.#forget();
    this.#last = this.#hold(bytes);
    if (this.#half === 0) this.#last.take(bytes);
    this.#half = 0;
  }

  finished(bytes: number): void {
    this.#hold(bytes).give(bytes);
  }

  /** Releases the partial frame. Complete requests are still released through finished(). */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#forget();
    if (this.#half > 0) this.#hold(this.#half).give(this.#half);
    this.#half = 0;
  }

  #hold(size: number): Hold {
    const account = this.#accounts.requests(size);
    let hold = this.#holds.get(account);
    if (hold === undefined) {
      hold = account.open(this.#holder);
      this.#holds.set(account, hold);
    }
    return hold;
  }

  #ask(hold: Hold, bytes: number): boolean {
    const granted = hold.ask(bytes, () => {
      this.#asks = false;
      this.#half = bytes;
      this.#resume();
    });
    if (granted) this.#half = bytes;
    this.#asks = !granted;
    return granted;
  }

  #forget(): void {
    if (!this.#asks) return;
    this.#asks = false;
    for (const hold of this.#holds.values()) hold.forget();
  }
}
