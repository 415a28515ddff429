// Deletes the documents of forgotten keys. A document does not have its record's key, and its own time can
// differ from the record's, so the sink adds two fields to each event:
//
//     @record_key     the key's digest (erased-keys.ts), if the record has a key
//     @record_time    the record's timestamp in ms
//
// It searches and then deletes by id, which needs no module of the search engine, and no task to watch.
//
// Invariant: an erasure ends only when a permitted search of all shards has found no document.

import { ConnectorFailure, RetriableError } from '../../api/connector.ts';
import type { Erasure, SinkRecord } from '../../api/writer-api.ts';
import { digestKey } from '../../toolkit/erased-keys.ts';
import { BULK_PATH, type BulkOptions, formatBulk, indexPattern, readResponse } from './bulk-request.ts';
import type { MappingNode } from './index-mapping.ts';
import { requireJson, type SearchEngine } from './search-engine.ts';

export interface IndexPatterns {
  /** Matches the usual indexes of the topic, and rarely one of another topic. */
  readonly own: string;
  /** Matches every index that can have its records. */
  readonly all: string;
}

interface Hit {
  readonly _index: string;
  readonly _id: string;
}

interface SearchResult {
  readonly timed_out?: boolean;
  readonly _shards?: { readonly failed?: number };
  readonly hits?: { readonly hits?: readonly Hit[] };
}

const KEY_FIELD = '@record_key';
const TIME_FIELD = '@record_time';
export const RECORD_FIELDS: MappingNode = {
  properties: { [KEY_FIELD]: { type: 'keyword' }, [TIME_FIELD]: { type: 'long' } },
};

/** A query has three clauses for each key, and older engines allow 1,024. */
const KEYS_PER_QUERY = 250;
const DOCUMENTS_PER_QUERY = 1000;
const MISSING_INDEXES = 'ignore_unavailable=true';

/**
 * See `SinkWriter.erase`.
 *
 * @throws RetriableError or ConnectorFailure
 */
export async function eraseDocuments(
  engine: SearchEngine,
  { own, all }: IndexPatterns,
  { due, signal, onProgress }: Erasure,
): Promise<string | undefined> {
  const target = `/${encodeURIComponent(all)}`;
  await rejectUnreadableIndexes(engine, own, signal);
  await rejectClosedIndexes(engine, own, signal);
  // A user without the privilege gets 403. The engine then refreshes by itself, and the sink checks hourly.
  await engine.send({ method: 'POST', path: `${target}/_refresh?${MISSING_INDEXES}`, signal });
  const clauses = Array.from(due, ([digest, untilMs]) => ({
    bool: { filter: [{ term: { [KEY_FIELD]: digest } }, { range: { [TIME_FIELD]: { lte: untilMs } } }] },
  }));
  for (let start = 0; start < clauses.length; start += KEYS_PER_QUERY) {
    const query = { bool: { should: clauses.slice(start, start + KEYS_PER_QUERY) } };
    for (let previous = ''; ; onProgress()) {
      const hits = await search(engine, all, { query, size: DOCUMENTS_PER_QUERY }, signal);
      const items = hits.map(
        ({ _index: index, _id: id }) =>
          ({ type: 'delete', index, id, version: undefined, source: undefined }) as const,
      );
      if (items.length === 0) break;
      const lines = formatBulk(items);
      if (lines === previous)
        throw new RetriableError(`The search engine keeps deleted documents of ${all}.`);
      previous = lines;
      const deleted = await engine.send({
        method: 'POST',
        path: `${BULK_PATH}&refresh=true`,
        body: lines,
        signal,
      });
      for (const item of readResponse(requireJson(deleted, `delete documents of ${all}`), items))
        if (item.outcome !== 'stored') throw new ConnectorFailure(item.error.message);
    }
  }
  return await describeUnmarkedDocuments(engine, own, signal);
}

export function findIndexPatterns({ topic, routedTopic }: Erasure, options: BulkOptions): IndexPatterns {
  const join = (topics: readonly string[], date: string): string =>
    [...new Set(topics.map((each) => indexPattern(each, options, date)))].join();
  // A date starts with 2, unless a timestamp is absurd. The rest of another topic's name rarely does.
  const usualTopic = routedTopic === '*' ? topic : routedTopic.replace('*', '2*');
  return { own: join([usualTopic], '2*'), all: join([topic, routedTopic], '*') };
}

/** Returns the fields by which the record's document can be erased. Undefined if the sink cannot erase. */
export function toRecordFields({
  topic,
  originalTopic = topic,
  timestamp,
  bytes,
}: SinkRecord): object | undefined {
  if (bytes === undefined) return undefined;
  return {
    [KEY_FIELD]: bytes.key === null ? undefined : digestKey(originalTopic, bytes.key),
    [TIME_FIELD]: timestamp,
  };
}

/** An index has them as `wrong` if events of an earlier release have used their names. */
export function findRecordFields({ properties = {} }: MappingNode): 'mapped' | 'missing' | 'wrong' {
  const key = properties[KEY_FIELD];
  const time = properties[TIME_FIELD];
  if (key !== undefined && key.type !== 'keyword' && key.type !== 'text') return 'wrong';
  if (time !== undefined && time.type !== 'long') return 'wrong';
  return key === undefined || time === undefined ? 'missing' : 'mapped';
}

async function search(
  engine: SearchEngine,
  pattern: string,
  request: object,
  signal: AbortSignal,
): Promise<readonly Hit[]> {
  const path = `/${encodeURIComponent(pattern)}/_search?${MISSING_INDEXES}`;
  const body = JSON.stringify({ ...request, _source: false });
  const result = requireJson(
    await engine.send({ method: 'POST', path, body, signal }),
    `search ${pattern}`,
  ) as SearchResult;
  if (result.timed_out === true || (result['_shards']?.failed ?? 0) > 0)
    throw new RetriableError(`Some shards of ${pattern} cannot be searched.`);
  return result.hits?.hits ?? [];
}

/**
 * A wildcard and `ignore_unavailable` silently skip the indexes that the user may not read. For a plain name,
 * the engine checks the privilege, even if no index has that name.
 */
async function rejectUnreadableIndexes(
  engine: SearchEngine,
  pattern: string,
  signal: AbortSignal,
): Promise<void> {
  const path = `/${encodeURIComponent(pattern.replaceAll('*', ''))}/_search`;
  const { status } = await engine.send({ method: 'POST', path, body: '{"size":0}', signal });
  if (status === 403) throw new RetriableError(`Give the sink's user the privilege "read" on ${pattern}.`);
}

/** A search would skip them silently. */
async function rejectClosedIndexes(
  engine: SearchEngine,
  pattern: string,
  signal: AbortSignal,
): Promise<void> {
  const path = `/${encodeURIComponent(pattern)}/_settings/index.verified_before_close?expand_wildcards=all&${MISSING_INDEXES}`;
  const { status, text } = await engine.send({ method: 'GET', path, signal });
  const [closed] = status < 300 ? Object.keys(requireJson({ status, text }, 'list indexes') as object) : [];
  if (closed !== undefined) throw new RetriableError(`The index ${closed} is closed. Open it, or delete it.`);
}

async function describeUnmarkedDocuments(
  engine: SearchEngine,
  pattern: string,
  signal: AbortSignal,
): Promise<string | undefined> {
  const query = { bool: { must_not: [{ exists: { field: TIME_FIELD } }] } };
  const [hit] = await search(engine, pattern, { query, size: 1 }, signal);
  return (
    hit && `The index ${hit['_index']} has documents without the field ${TIME_FIELD}, whose key is unknown.`
  );
}
