// The worker's log levels, which can be changed at run time. The `root` logger sets the default level. Each
// connector has a logger that can override it.

export const LEVELS = ['TRACE', 'DEBUG', 'INFO', 'WARN', 'ERROR', 'FATAL', 'OFF'] as const;
export type Level = (typeof LEVELS)[number];

export interface LoggerLevel {
  readonly level: Level;
  /** When the level was last changed, in milliseconds since the Unix epoch. Null if it was never changed. */
  readonly last_modified: number | null;
}

const ROOT = 'root';
/**
 * The maximum number of loggers with an explicit level. When the limit is exceeded, the least recently
 * changed logger reverts to the root level.
 */
export const MAX_LOGGERS = 1000;

export class Loggers {
  readonly #levels = new Map<string, LoggerLevel>([[ROOT, { level: 'INFO', last_modified: null }]]);

  /** The loggers that have an explicit level. */
  get all(): Readonly<Record<string, LoggerLevel>> {
    return Object.fromEntries([...this.#levels].toSorted(([a], [b]) => (a < b ? -1 : 1)));
  }

  get(name: string): LoggerLevel | undefined {
    return this.#levels.get(name.toLowerCase() === ROOT ? ROOT : name);
  }

  /** Sets a level, and returns the names of the affected loggers. Setting `root` affects all loggers. */
  set(name: string, level: Level, now: number): readonly string[] {
    const names = name.toLowerCase() === ROOT ? [...this.#levels.keys()] : [name];
    for (const item of names) {
      // Reinsert the entry, so that the map stays ordered by modification time. The root logger always stays
      // first.
      if (item !== ROOT) this.#levels.delete(item);
      this.#levels.set(item, { level, last_modified: now });
    }
    const [, oldest] = this.#levels.keys();
    if (this.#levels.size > MAX_LOGGERS) this.#levels.delete(oldest!);
    return names.toSorted();
  }

  allows(name: string, level: 'info' | 'warn' | 'error'): boolean {
    const threshold = (this.#levels.get(name) ?? this.#levels.get(ROOT)!).level;
    return LEVELS.indexOf(level.toUpperCase() as Level) >= LEVELS.indexOf(threshold);
  }
}
