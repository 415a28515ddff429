// Counts the clicks that the collector has confirmed, and decides what each reader is owed. It takes nothing
// from the product's offsets, lags or statuses. Each click has a visitor of its own, which identifies it.
//
// Invariants: a reader is owed every confirmed click, with two exceptions.
// - A lost machine had confirmed the click within its last BACKUP_LOSS_MS, and the restored topic lacks it.
// - The click has expired while the reader's group was stopped. An archive has no such excuse.

import { DAY, SECOND } from '../world.ts';

/** The default of `retention.ms`. */
const RETENTION_MS = 7 * DAY;
/** The backup stores a point every five seconds. The rest is the time for its upload. */
const BACKUP_LOSS_MS = 6 * SECOND;

/** `mails` is the service `app`: its stream, its queue and its worker. `reports` is a plain consumer. */
export const GROUPS = ['mails', 'reports'] as const;
export type Group = (typeof GROUPS)[number];
export type Reader = Group | 'archive';

interface Click {
  readonly confirmedAtMs: number;
  readonly owedTo: Set<Reader>;
}

export class Tally {
  /** How many clicks each exception has excused. */
  readonly excused = { lost: 0, expired: 0 };
  readonly #clicks = new Map<string, Click>();
  readonly #received = { mails: new Set<string>(), reports: new Set<string>() };
  #archived: readonly string[] = [];

  get confirmed(): number {
    return this.#clicks.size;
  }

  confirm(visitor: string, isCheckout: boolean, nowMs: number): void {
    const owedTo = new Set<Reader>(['archive', 'reports']);
    this.#clicks.set(visitor, { confirmedAtMs: nowMs, owedTo: isCheckout ? owedTo.add('mails') : owedTo });
  }

  receive(group: Group, visitor: string): void {
    this.#received[group].add(visitor);
  }

  /** Replaces what the archive has. Unlike a group, it can lose what it has received. */
  setArchived(visitors: readonly string[]): void {
    this.#archived = visitors;
  }

  excuseLost(restoredTopic: readonly string[], lostAtMs: number): void {
    for (const click of this.#findAbsent(restoredTopic))
      if (click.confirmedAtMs >= lostAtMs - BACKUP_LOSS_MS) {
        click.owedTo.clear();
        this.excused.lost++;
      }
  }

  /** Call this only when a stopped group starts again. */
  excuseExpired(group: Group, topic: readonly string[], nowMs: number): void {
    const missing = new Set(this.findMissing(group).map((visitor) => this.#clicks.get(visitor)));
    for (const click of this.#findAbsent(topic))
      if (missing.has(click) && click.confirmedAtMs <= nowMs - RETENTION_MS) {
        click.owedTo.delete(group);
        this.excused.expired++;
      }
  }

  findMissing(reader: Reader): string[] {
    const received = reader === 'archive' ? new Set(this.#archived) : this.#received[reader];
    return [...this.#clicks].flatMap(([visitor, { owedTo }]) =>
      owedTo.has(reader) && !received.has(visitor) ? visitor : [],
    );
  }

  /** Returns the archive's rows that repeat a click, or that this collector has never confirmed. */
  findSurplus(): string[] {
    const unseen = new Set(this.#clicks.keys());
    return this.#archived.filter((visitor) => !unseen.delete(visitor));
  }

  /** Returns those of the visitors whose clicks were confirmed before `timeMs`. */
  findOlder(visitors: readonly string[], timeMs: number): string[] {
    return visitors.filter((visitor) => this.#clicks.get(visitor)!.confirmedAtMs < timeMs);
  }

  #findAbsent(topic: readonly string[]): Click[] {
    const present = new Set(topic);
    return [...this.#clicks].flatMap(([visitor, click]) => (present.has(visitor) ? [] : click));
  }
}
