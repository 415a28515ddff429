// The member's current subscription and the one in its last JoinGroup. The member must rejoin if they differ.

import type { TopicPartition } from '../../../record.ts';

export class JoinedSubscription {
  #current: ReadonlySet<string> = new Set();
  #sent: ReadonlySet<string> = new Set();

  get current(): readonly string[] {
    return [...this.#current];
  }

  /** Sets the subscription. Returns whether it changed. */
  set(topics: readonly string[]): boolean {
    const before = this.#current;
    this.#current = new Set(topics);
    return !isSame(before, this.#current);
  }

  /** Records that a JoinGroup carries the current subscription. */
  markSent(): void {
    this.#sent = this.#current;
  }

  get changed(): boolean {
    return !isSame(this.#current, this.#sent);
  }

  has({ topic }: TopicPartition): boolean {
    return this.#current.has(topic);
  }
}

function isSame(a: ReadonlySet<string>, b: ReadonlySet<string>): boolean {
  return a.size === b.size && a.isSubsetOf(b);
}
