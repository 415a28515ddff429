// Keeps the records of a running producer readable if the registry loses their schema.
//
// A producer cannot avoid writing a lost id. It encodes records during an outage, and delivers them after the
// failover or the restore. It has the schema, though, and gives it back to the registry under the same id.
//
// Invariants:
// - A check of the id starts after each use, even if the producer is idle by then.
// - A record never waits for a check, and an unused id costs no request.

import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { type RegistryClient, RegistryError, type SchemaDefinition } from './registry-client.ts';

const CHECK_INTERVAL_MS = 5000;
/** The guard of a producer that has stopped gives up after an outage of about an hour. */
const MAX_FAILED_CHECKS = 720;

/** What the registry needs to restore an id. */
interface SchemaOrigin {
  readonly subject: string;
  readonly definition: SchemaDefinition;
}

export interface SchemaIdGuardOptions {
  readonly client: RegistryClient;
  /** Its timers must not keep the process alive. */
  readonly clock: Pick<Clock, 'setTimer' | 'monotonic'>;
  readonly id: number;
  readonly getOrigin: () => SchemaOrigin | Promise<SchemaOrigin>;
  /** The id was lost, and the writer must be loaded again. The registry can have rejected the restoration. */
  readonly onLost: () => void;
}

export class SchemaIdGuard {
  readonly #options: SchemaIdGuardOptions;
  #checkedAtMs: number;
  #isWatching = false;
  /** How often a check may still fail. It is 0 once a check has covered the last use. */
  #attemptsLeft = 0;

  constructor(options: SchemaIdGuardOptions) {
    this.#options = options;
    this.#checkedAtMs = options.clock.monotonic();
  }

  /** Call it for each record that gets the id. */
  onUse(): void {
    this.#attemptsLeft = MAX_FAILED_CHECKS;
    if (!this.#isWatching) void this.#watch();
  }

  async #watch(): Promise<void> {
    const { clock } = this.#options;
    this.#isWatching = true;
    // The loss can have happened while the producer was idle.
    if (clock.monotonic() - this.#checkedAtMs >= CHECK_INTERVAL_MS) await this.#check();
    while (this.#attemptsLeft > 0) {
      await sleep(clock, CHECK_INTERVAL_MS);
      const attempts = this.#attemptsLeft;
      this.#attemptsLeft = 0;
      if ((await this.#check()) === 'unavailable') this.#attemptsLeft ||= attempts - 1;
    }
    this.#isWatching = false;
  }

  /** Never rejects. */
  async #check(): Promise<'done' | 'unavailable'> {
    const { client, clock, id, getOrigin, onLost } = this.#options;
    this.#checkedAtMs = clock.monotonic();
    try {
      await client.getSchema(id);
      return 'done';
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) return hasCode(error, 'UNAVAILABLE') ? 'unavailable' : 'done';
    }
    try {
      const { subject, definition } = await getOrigin();
      // A registry's response can have further fields, which restoreId() would reject.
      const { schema, schemaType, references, metadata, ruleSet } = definition;
      await client.restoreId(subject, id, { schema, schemaType, references, metadata, ruleSet });
      return 'done';
    } catch (error) {
      return hasCode(error, 'UNAVAILABLE') ? 'unavailable' : 'done';
    } finally {
      onLost();
    }
  }
}

const hasCode = (error: unknown, code: RegistryError['code']): boolean =>
  error instanceof RegistryError && error.code === code;
