// Writes audit entries to the broker log, in a fixed format (see docs/operations/security.md#audit-logging):
//
//   {"audit":"topic.create","user":"alice","from":"10.0.0.7","what":"orders",...}
//   {"audit":"denied","user":"bob","from":"10.0.0.9","what":"topic
//   orders","operation":"write","times":41,...}
//
// Invariants:
// - Callers pass only names, never config values or secrets.
// - A repeated event produces at most one line per minute.
import type { Clock } from '@moldau/runtime';
import { FairPool } from '../fairness/fair-pool.ts';
import type { Logger } from './logger.ts';

const PERIOD_MS = 60_000;
/**
 * The number of distinct rate-limited events that are tracked. Further events are only counted, in the
 * `others` field.
 */
export const MAX_COUNTED = 1000;
/** Limits on the entries per request and on the length of a name. */
const MAX_NAMED = 100;
const MAX_NAME = 300;

/** The client that performed an action. */
export interface Actor {
  readonly principal: string;
  readonly clientHost: string;
}

export class Audit {
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, 'monotonic'>;
  /** Occurrences of each event since it was last logged. */
  readonly #counted = new Map<string, { readonly sinceMs: number; times: number }>();
  /** Keeps a client that is denied on many resources from hiding the denials of other clients. */
  readonly #pool = new FairPool<string>();
  #uncounted = 0;

  constructor(logger: Logger, clock: Pick<Clock, 'monotonic'>) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /**
   * Logs a successful action, with one line per resource in `what`.
   *
   * @param action for example `topic.create`
   */
  done(actor: Actor, action: string, what: readonly string[]): void {
    for (const name of what.slice(0, MAX_NAMED)) this.#write(actor, action, { what: shortened(name) });
    if (what.length > MAX_NAMED) this.#write(actor, action, { more: what.length - MAX_NAMED });
  }

  /** Logs that an ACL check denied `operation` on the resource `what`. Rate-limited. */
  refused(actor: Actor, operation: string, what: string): void {
    this.#count(actor, 'refused', { operation }, what);
  }

  /** Like `record`, but rate-limited. For actions that clients may perform constantly. */
  doneOften(actor: Actor, action: string, what: readonly string[]): void {
    for (const name of what.slice(0, MAX_NAMED)) this.#count(actor, action, {}, name);
  }

  /** Logs a failed authentication attempt. Rate-limited. */
authenticationFailed(actor: Actor, what: string): void {
this.#count(actor, 'authentication.failed', {}, what);
}

#count(actor: Actor, action: string, fields: { readonly operation?: string }, what: string): void {
    const nowMs = this.#clock.monotonic();
    const key = [actor.principal, actor.clientHost, action, fields.operation, what].join('\0');
    const before = this.#counted.get(key);
    if (before !== undefined && nowMs - before.sinceMs < PERIOD_MS) {
      before.times += 1;
      return;
    }
    if (before === undefined && !this.#hasRoom(actor, nowMs)) {
      this.#uncounted += 1;
      return;
    }
    this.#counted.set(key, { sinceMs: nowMs, times: 0 });
    this.#pool.set(key, [actor.principal, actor.clientHost]);
    this.#write(actor, action, {
      ...fields,
      what: shortened(what),
      ...(before === undefined || before.times === 0 ? {} : { times: before.times + 1 }),
      ...(this.#uncounted === 0 ? {} : { others: this.#uncounted }),
    });
    this.#uncounted = 0;
  }

  #hasRoom({ principal, clientHost }: Actor, nowMs: number): boolean {
    if (this.#counted.size < MAX_COUNTED) return true;
    for (const [key, { sinceMs }] of this.#counted) {
      // The map is in insertion order.
      if (nowMs - sinceMs < PERIOD_MS) break;
      this.#counted.delete(key);
      this.#pool.delete(key);
    }
    if (this.#counted.size < MAX_COUNTED) return true;
    const victim = this.#pool.victimFor([principal, clientHost]);
    if (victim === undefined) return false;
    this.#uncounted += this.#counted.get(victim)?.times ?? 0;
    this.#counted.delete(victim);
    this.#pool.delete(victim);
    return true;
  }

  #write({ principal, clientHost }: Actor, audit: string, fields: Readonly<Record<string, unknown>>): void {
    this.#logger.info({ audit, user: principal, from: clientHost.replace(/^\//, ''), ...fields }, 'audit');
  }
}

const shortened = (name: string): string => (name.length > MAX_NAME ? `${name.slice(0, MAX_NAME)}…` : name);
