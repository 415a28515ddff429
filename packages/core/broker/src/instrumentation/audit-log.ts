// Writes audit entries to the broker log, in a fixed format (see docs/operations/security.md#audit-logging):
//   {"audit":"topic.create","user":"alice","from":"10.0.0.7","what":"orders",...}
//   {"audit":"denied","user":"bob","from":"10.0.0.9","what":"topic orders","operation":"write",...}
//
// Invariants:
// - Callers pass only names, never config values or secrets.
// - A rate-limited event, such as a denial, produces at most one line per minute, however often it repeats.
import type { ActivityAuditEntry } from '@moldau/protocol/messages/describe-activity';
import type { Clock } from '@moldau/runtime';
import { FairPool } from '../resources/fair-pool.ts';
import type { Logger } from './logger.ts';

const PERIOD_MS = 60_000;
/**
 * The maximum number of distinct rate-limited events that are tracked. At this limit, a new event is logged
 * only if a tracked event can be evicted. Otherwise the new event is only counted, in the `others` field of a
 * later entry.
 */
export const MAX_TRACKED_EVENTS = 1000;
/** Limits on the number of audit entries per request and on the length of a resource name. */
const MAX_ENTRIES_PER_REQUEST = 100;
const MAX_NAME_LENGTH = 300;
/** The number of entries that are also kept in memory, for the console. */
const MAX_RECENT_ENTRIES = 1000;

/** The client that performed an action. */
export interface Actor {
  readonly principal: string;
  readonly clientHost: string;
}

export class AuditLog {
  /** The latest entries, oldest first. */
  readonly recent: ActivityAuditEntry[] = [];
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, 'monotonic' | 'now'>;
  /**
   * For each rate-limited event, when it was last logged (`sinceMs`) and how often it has occurred since
   * (`times`).
   */
  readonly #tracked = new Map<string, { readonly sinceMs: number; times: number }>();
  /**
   * Chooses which tracked event to evict. Eviction is fair across clients, so that one client with many
   * denials cannot hide the denials of other clients.
   */
  readonly #pool = new FairPool<string>();
  #untracked = 0;
  /** The number of denials since startup by resource type, including those that were not logged. */
  readonly denials = new Map([
    ['cluster', 0],
    ['group', 0],
    ['topic', 0],
    ['transactional-id', 0],
  ]);

  constructor(logger: Logger, clock: Pick<Clock, 'monotonic' | 'now'>) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /**
   * Logs a successful action, with one line per resource.
   * @param action for example `topic.create`
   */
  record(actor: Actor, action: string, resources: readonly string[]): void {
    for (const name of resources.slice(0, MAX_ENTRIES_PER_REQUEST))
      this.#write(actor, action, { what: truncate(name) });
    if (resources.length > MAX_ENTRIES_PER_REQUEST)
      this.#write(actor, action, { more: resources.length - MAX_ENTRIES_PER_REQUEST });
  }

  /**
   * Logs that an ACL check denied `operation`. Rate-limited.
   * @param resource the resource type and name, such as `topic orders`
   */
  denied(actor: Actor, operation: string, resource: string): void {
    const type = resource.slice(0, resource.indexOf(' '));
    this.denials.set(type, (this.denials.get(type) ?? 0) + 1);
    this.#writeRateLimited(actor, 'denied', { operation }, resource);
  }

  /**
   * Logs a successful action that clients can perform very often, with one line per resource. Rate-limited.
   */
  recordRateLimited(actor: Actor, action: string, resources: readonly string[]): void {
    for (const name of resources.slice(0, MAX_ENTRIES_PER_REQUEST))
      this.#writeRateLimited(actor, action, {}, name);
  }

  /** Logs a failed authentication attempt. Rate-limited. */
  authenticationFailed(actor: Actor, resource: string): void {
    this.#writeRateLimited(actor, 'authentication.failed', {}, resource);
  }

  #writeRateLimited(
    actor: Actor,
    action: string,
    fields: { readonly operation?: string },
    resource: string,
  ): void {
    const nowMs = this.#clock.monotonic();
    // The key stays in memory, and a client chooses the length of the name.
    const what = truncate(resource);
    const key = [actor.principal, actor.clientHost, action, fields.operation, what].join('\0');
    const previous = this.#tracked.get(key);
    if (previous !== undefined && nowMs - previous.sinceMs < PERIOD_MS) {
      previous.times += 1;
      return;
    }
    if (previous === undefined && !this.#ensureCapacity(actor, nowMs)) {
      this.#untracked += 1;
      return;
    }
    this.#tracked.set(key, { sinceMs: nowMs, times: 0 });
    this.#pool.set(key, [actor.principal, actor.clientHost]);
    this.#write(actor, action, {
      ...fields,
      what,
      ...(previous === undefined || previous.times === 0 ? {} : { times: previous.times + 1 }),
      ...(this.#untracked === 0 ? {} : { others: this.#untracked }),
    });
    this.#untracked = 0;
  }

  #ensureCapacity({ principal, clientHost }: Actor, nowMs: number): boolean {
    if (this.#tracked.size < MAX_TRACKED_EVENTS) return true;
    for (const [key, { sinceMs }] of this.#tracked) {
      // The map is ordered by when each event was first tracked. Stop at the first event that was logged
      // recently, instead of scanning the whole map.
      if (nowMs - sinceMs < PERIOD_MS) break;
      this.#tracked.delete(key);
      this.#pool.delete(key);
    }
    if (this.#tracked.size < MAX_TRACKED_EVENTS) return true;
    const victim = this.#pool.victimFor([principal, clientHost]);
    if (victim === undefined) return false;
    this.#untracked += this.#tracked.get(victim)?.times ?? 0;
    this.#tracked.delete(victim);
    this.#pool.delete(victim);
    return true;
  }

  #write({ principal: user, clientHost }: Actor, action: string, fields: EntryFields): void {
    const host = clientHost.replace(/^\//, '');
    this.#logger.info({ event: 'audit.entry', audit: action, user, from: host, ...fields }, 'audit');
    const { what: resource = '', operation = '', times, more } = fields;
    const timeMs = Math.round(this.#clock.now());
    const entry = {
      timeMs,
      action,
      user: truncate(user),
      host,
      resource,
      operation,
      count: times ?? more ?? 1,
    };
    if (this.recent.push(entry) > MAX_RECENT_ENTRIES) this.recent.shift();
  }
}

interface EntryFields {
  readonly what?: string;
  readonly operation?: string;
  /** The number of resources of the request that have no entry of their own. */
  readonly more?: number;
  readonly times?: number;
  readonly others?: number;
}

/** The result is a copy, because V8 would otherwise keep the full name alive as its parent. */
const truncate = (name: string): string =>
  name.length > MAX_NAME_LENGTH ? structuredClone(`${name.slice(0, MAX_NAME_LENGTH)}…`) : name;

/** Returns the name of an enum code in kebab case, such as `alter-configs`. */
export function enumName(codes: Readonly<Record<string, number>>, code: number): string {
  const name = Object.entries(codes).find(([, candidate]) => candidate === code)?.[0] ?? String(code);
  return name.toLowerCase().replaceAll('_', '-');
}
