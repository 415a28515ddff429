// The member's current subscription and the one in its last JoinGroup. The member must rejoin if they differ.

import type { TopicPartition } from '../../../record.ts';

export class ToldTopics {
  #wanted: ReadonlySet<string> = new Set();
  #told: ReadonlySet<string> = new Set();

  get wanted(): readonly string[] {
    return [...this.#wanted];
  }

  /** Sets the subscription. Returns whether it changed. */
  want(topics: readonly string[]): boolean {
    const before = this.#wanted;
    this.#wanted = new Set(topics);
    return !isSame(before, this.#wanted);
  }

  /** Records that a JoinGroup carries the current subscription. */
  tell(): void {
    this.#told = this.#wanted;
  }

  get changed(): boolean {
    return !isSame(this.#wanted, this.#told);
  }

  has({ topic }: TopicPartition): boolean {
    return this.#wanted.has(topic);
  }
}

function isSame(a: ReadonlySet<string>, b: ReadonlySet<string>): boolean {
  return a.size === b.size && a.isSubsetOf(b);
}
