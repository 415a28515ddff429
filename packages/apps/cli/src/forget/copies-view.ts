// Formats what `moldau forget` has found: each copy of a key's records, what happens to it, and the remedy
// for one that stays.

import { type Copy, findRemedy } from '@moldau/connect/erasure';
import { escapeControlChars } from '@moldau/primitives';
import { formatCount, formatTimestamp } from '../output/format.ts';
import type { View } from '../output/output.ts';

/** @param untilMs the time of the request, in ms since the Unix epoch */
export function viewCopies(copies: readonly Copy[], untilMs: number): View {
  const entries = copies.map(({ kind, name, index, count, outcome, keptMs, reason }) => ({
    kind,
    name,
    index,
    records: count?.records,
    isComplete: count?.isComplete,
    outcome,
    expiresAt: keptMs === undefined ? undefined : formatTimestamp(roundUpToMinute(untilMs + keptMs)),
    reason,
    remedy: findRemedy({ kind, name, outcome }),
  }));
  const expiries = entries.flatMap(({ expiresAt }) => expiresAt ?? []);
  const lastExpiry = copies.some(({ outcome }) => outcome === 'unknown')
    ? undefined
    : expiries.toSorted().at(-1);
  const notes = entries.flatMap(({ name, reason, remedy }) =>
    (reason ?? remedy) === undefined
      ? []
      : escapeControlChars([`${name}:`, reason ?? [], remedy ?? []].flat().join(' ')),
  );
  if (lastExpiry !== undefined) notes.push(`The last copy that expires is gone by ${toMinutes(lastExpiry)}.`);
  const rows = entries.map(({ kind, name, index, records, isComplete, outcome, expiresAt }) => [
    kind.replace('-', ' '),
    index === undefined ? name : `${name} (${index})`,
    records === undefined ? '-' : `${formatCount(records)}${isComplete === true ? '' : ' or more'}`,
    describeOutcome(kind, outcome, expiresAt),
  ]);
  const columns = [
    { head: 'COPY' },
    { head: 'NAME' },
    { head: 'RECORDS', align: 'right' as const },
    { head: 'OUTCOME' },
  ];
  return {
    data: { copies: entries, expiresAt: lastExpiry },
    tables: [{ columns, rows }, ...(notes.length > 0 ? [notes.join('\n')] : [])],
  };
}

function describeOutcome(
  kind: Copy['kind'],
  outcome: Copy['outcome'],
  expiresAt: string | undefined,
): string {
  if (outcome === 'planned') return 'will be erased';
  if (outcome === 'expires') return `expires by ${toMinutes(expiresAt!)}`;
  return outcome === 'erased' && kind === 'archive' ? 'erased; old files stay for up to two hours' : outcome;
}

function roundUpToMinute(ms: number): number {
  return Math.ceil(ms / 60_000) * 60_000;
}

function toMinutes(timestamp: string): string {
  return timestamp.replace(':00.000Z', 'Z');
}
