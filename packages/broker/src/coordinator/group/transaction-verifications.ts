// Tracks verifications in progress for transactional offset commits.
//
// A marker appended between the transaction coordinator's response and the commit invalidates the
// verification. Otherwise the commit would open a hanging transaction.
//
// Invariant: this state is not part of the log and is never rolled back. An invalidated verification stays
// invalid.

/** A verification that is in flight, or whose result has not been used yet. */
export interface Verification {
  readonly producerId: number;
}

export class OffsetCommitVerifications {
  readonly #valid = new Map<number, Set<Verification>>();

  begin(producerId: number): Verification {
    const verification = { producerId };
    const others = this.#valid.get(producerId);
    if (others === undefined) this.#valid.set(producerId, new Set([verification]));
    else others.add(verification);
    return verification;
  }

  isValid(verification: Verification): boolean {
    return this.#valid.get(verification.producerId)?.has(verification) === true;
  }

  /** Releases a verification that has been used or abandoned. */
  end(verification: Verification): void {
    const { producerId } = verification;
    const valid = this.#valid.get(producerId);
    valid?.delete(verification);
    if (valid?.size === 0) this.#valid.delete(producerId);
  }

  /** Invalidates the producer's verifications because its transaction has ended. */
  onTransactionEnd(producerId: number): void {
    this.#valid.delete(producerId);
  }
}
