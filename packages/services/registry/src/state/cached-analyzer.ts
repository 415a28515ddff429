// Caches the analyzer's results, so that a repeated request does not reach the analyzer's thread.
//
// Invariants:
// - A key is a hash of the analyzer's whole input, so an entry never becomes stale.
// - Concurrent identical calls share one job. Failures are not cached.
// - The least recently used entries are evicted at MAX_CACHE_BYTES.

import { createHash } from 'node:crypto';
import type { CooperativeScheduler } from '@moldau/primitives';
import type { SchemaAnalyzer, TypedSource } from '@moldau/schemas/analyzer/analyzer';

const MAX_CACHE_BYTES = 32 * 1024 * 1024;
const ENTRY_OVERHEAD_BYTES = 300;

export type CachedAnalyzer = Omit<SchemaAnalyzer, 'close'>;

export function withCache(analyzer: SchemaAnalyzer, maxBytes = MAX_CACHE_BYTES): CachedAnalyzer {
  const entries = new Map<string, { result: unknown; bytes: number }>();
  const running = new Map<string, Promise<unknown>>();
  let totalBytes = 0;

  function store(key: string, result: unknown): void {
    const bytes = ENTRY_OVERHEAD_BYTES + JSON.stringify(result ?? null).length;
    entries.set(key, { result, bytes });
    totalBytes += bytes;
    for (const [oldestKey, oldest] of entries) {
      if (totalBytes <= maxBytes) break;
      entries.delete(oldestKey);
      totalBytes -= oldest.bytes;
    }
  }

  async function cached<T>(call: string, sources: readonly TypedSource[], run: () => Promise<T>): Promise<T> {
    const key = keyOf(call, sources);
    const entry = entries.get(key);
    if (entry !== undefined) {
      entries.delete(key);
      entries.set(key, entry);
      return entry.result as T;
    }
    if (running.has(key)) return (await running.get(key)) as T;
    const job = run();
    running.set(key, job);
    try {
      const result = await job;
      store(key, result);
      return result;
    } finally {
      running.delete(key);
    }
  }

  return {
    analyze: (schema, options, owner) =>
      cached(`analyze ${options.isNew}`, [schema], () => analyzer.analyze(schema, options, owner)),
    format: (schema, name, owner) =>
      cached(`format ${name}`, [schema], () => analyzer.format(schema, name, owner)),
    propagateTags: (previous, next, owner) =>
      cached('propagateTags', [previous, next], () => analyzer.propagateTags(previous, next, owner)),
    compare: (comparison, owner) =>
      cached(
        `compare ${comparison.policy} ${comparison.directions.join()}`,
        [comparison.next, ...comparison.previous],
        () => analyzer.compare(comparison, owner),
      ),
  };
}

/**
 * Yields to the event loop before a call if the time slice is used up. A cache hit hashes megabytes and does
 * not yield, and one request can have a hit for each version of a subject.
 */
export function withTimeSlices(analyzer: CachedAnalyzer, scheduler: CooperativeScheduler): CachedAnalyzer {
  const inTurn = <T>(owner: string | undefined, call: () => Promise<T>): Promise<T> =>
    scheduler.yieldIfNeeded(owner ?? '')?.then(call) ?? call();
  return {
    analyze: (schema, options, owner) => inTurn(owner, () => analyzer.analyze(schema, options, owner)),
    format: (schema, name, owner) => inTurn(owner, () => analyzer.format(schema, name, owner)),
    propagateTags: (previous, next, owner) =>
      inTurn(owner, () => analyzer.propagateTags(previous, next, owner)),
    compare: (comparison, owner) => inTurn(owner, () => analyzer.compare(comparison, owner)),
  };
}

function keyOf(call: string, sources: readonly TypedSource[]): string {
  const hash = createHash('sha256').update(`${call.length} ${call}`);
  for (const { type, text, references } of sources) {
    hash.update(`${type} ${references.length} ${text.length} `).update(text);
    for (const reference of references)
      hash.update(`${JSON.stringify(reference.name)}${reference.text.length} `).update(reference.text);
  }
  return hash.digest('base64');
}
