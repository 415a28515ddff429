// Turns the offsets of the PostgreSQL sources into their commits, for the sink of a replica. It does no I/O.
//
// The position has only the recently written partitions. The others are in pages, which can arrive before or
// after their position.
//
// Invariants:
// - A commit is readable only if every page has the version that its position lists.
// - It never throws, whatever the offsets topic contains.

import type { CommitReader, PartitionEnd, SourceCommit, SourceOffset } from '@moldau/connect/toolkit';
import { isPlainObject } from '@moldau/schemas/data/schema';
import { listEnds, listRecentEnds } from '../repair/written-partitions.ts';
import { findMatchingPages } from '../stored-states.ts';
import { OBSTACLES, parseBoundaryFields } from './boundary-fields.ts';

interface SourceOffsets {
  position: SourceOffset | undefined;
  readonly pages: Map<number, SourceOffset>;
  /** Whether a readable commit has had the ends of the current pages. */
  hasReportedPages: boolean;
}

const REASONS = new Map<string, string>(Object.entries(OBSTACLES));
const UNREADABLE = 'has stored only a part of its offsets';

export function createCommitReader(): CommitReader {
  const sources = new Map<string, SourceOffsets>();
  return (connector, key, offset) => {
    if (!isPlainObject(key) || typeof key['server'] !== 'string') return undefined;
    const { server, state, page = 0 } = key;
    if ((state !== undefined && state !== 'partitions') || typeof page !== 'number') return undefined;
    const id = JSON.stringify([connector, server]);
    const source = sources.get(id) ?? { position: undefined, pages: new Map(), hasReportedPages: false };
    sources.set(id, source);
    if (state === undefined) source.position = offset;
    else if (offset === undefined) source.pages.delete(page);
    else source.pages.set(page, offset);
    const commit = toCommit(source, state !== undefined);
    if (source.position === undefined && source.pages.size === 0) sources.delete(id);
    return { id, connector, commit };
  };
}

function toCommit(source: SourceOffsets, hasNewPage: boolean): SourceCommit | undefined {
  const { position, pages } = source;
  const fields = parseBoundaryFields(position);
  if (hasNewPage || fields === undefined) source.hasReportedPages = false;
  if (fields === undefined) return undefined;
  const { obstacles, ...rest } = fields;
  const epoch = position!['moldau_owner_epoch'];
  const common = { ...rest, ownerEpoch: typeof epoch === 'number' ? epoch : undefined };
  const recent = listRecentEnds(position!);
  const matching = findMatchingPages(position!, 'partitions', pages);
  if (matching === undefined) {
    const ends = [...pages.values()].flatMap(listEnds).concat(recent);
    return { ...common, state: 'unreadable', reason: UNREADABLE, ends };
  }
  const ends = new Map<string, PartitionEnd>();
  for (const end of [...(source.hasReportedPages ? [] : matching.flatMap(listEnds)), ...recent])
    ends.set(`${end.topic}:${end.partition}`, end);
  source.hasReportedPages = true;
  const state = obstacles.length === 0 ? 'boundary' : 'partial';
  return { ...common, state, reason: REASONS.get(obstacles[0]!) ?? 'is busy', ends: [...ends.values()] };
}
