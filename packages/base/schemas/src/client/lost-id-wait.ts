// Gives a producer the time to restore a lost schema id (schema-id-guard.ts), before a reader rejects the
// records with that id. The reader waits as it does for an unavailable registry, so this needs no timer.
//
// Invariants:
// - A reader waits only for an id that the registry reports as restorable.
// - All ids share one wait. Unless it succeeds, the next one needs a period without such ids.

import { type RegistryClient, RegistryError, type ResolvedSchema } from './registry-client.ts';
import type { SchemaId } from './wire-format.ts';

/** Three checks of the producer. */
const MAX_WAIT_MS = 15_000;
const QUIET_MS = 10 * 60_000;

export class LostIdWait {
  readonly #client: RegistryClient;
  readonly #now: () => number;
  #wait: { readonly firstId: SchemaId; readonly deadlineMs: number } | undefined;
  #lastMissMs = -Infinity;

  /** @param now returns monotonic time in ms */
  constructor(client: RegistryClient, now: () => number) {
    this.#client = client;
    this.#now = now;
  }

  /** @throws RegistryError, with the code UNAVAILABLE instead of NOT_FOUND while the reader should wait */
  async resolveId(id: SchemaId): Promise<ResolvedSchema> {
    try {
      const schema = await this.#client.resolveId(id);
      if (id === this.#wait?.firstId) this.#wait = undefined;
      return schema;
    } catch (cause) {
      if (!(cause instanceof RegistryError && cause.code === 'NOT_FOUND' && cause.hasRetryAfter)) throw cause;
      const nowMs = this.#now();
      if (nowMs - this.#lastMissMs >= QUIET_MS) this.#wait = undefined;
      this.#lastMissMs = nowMs;
      this.#wait ??= { firstId: id, deadlineMs: nowMs + MAX_WAIT_MS };
      if (nowMs >= this.#wait.deadlineMs) throw cause;
      const message = `${cause.message}. Its producer can still restore it.`;
      throw new RegistryError('UNAVAILABLE', message, { cause, status: 404 });
    }
  }
}
