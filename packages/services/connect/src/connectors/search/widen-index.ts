// Gives fields of a replica's index wider types, after a migration of their columns. A mapping cannot
// change, so the documents move to a new index, and the former name becomes its alias.
//
//     note the types in _meta ─> block writes ─> create NAME-moldau-ID ─> copy ─> swap in one request
//
// Invariants:
// - A search finds every document at every step, and each document keeps its version.
// - Any task can repeat or continue the steps, because the types are noted before the writes are blocked.
// - A wider type also accepts the earlier values, which other partitions can still have.

import { hash } from 'node:crypto';
import { DataError } from '@moldau/schemas/data/data-error';
import { isNumeric } from '@moldau/schemas/data/exact-number';
import { getTemporalType } from '@moldau/schemas/data/logical-type';
import { READABLE, toPayload } from '@moldau/schemas/data/payload';
import { type DataSchema, getField, isPlainObject } from '@moldau/schemas/data/schema';
import { ConnectorFailure, RetriableError } from '../../api/connector.ts';
import type { DocumentRecord } from './bulk-request.ts';
import { type MappingNode, toFieldMapping } from './index-mapping.ts';
import { isMissingIndex, requireJson, type SearchEngine } from './search-engine.ts';
import { StoredDocuments } from './stored-documents.ts';

export interface IndexIdentity {
  /** The name of the index itself, not of an alias. */
  readonly index: string;
  /** It changes if the index is deleted and created again, but not if it is widened. */
  readonly origin: string;
}

interface IndexDescription {
  readonly aliases: Readonly<Record<string, object>>;
  readonly mappings: MappingNode;
  readonly settings: Readonly<Record<string, unknown>>;
}

/** Each type accepts the values of the earlier ones. */
const WIDE_TYPES = ['long', 'double', 'text'];
const INTEGER_BITS: Readonly<Partial<Record<string, number>>> = { short: 16, integer: 32, long: 64 };
const WIDENED_TYPES = new Set([...Object.keys(INTEGER_BITS), 'float', 'double', 'boolean', 'date', 'binary']);
/** The default format of a date field: epoch milliseconds, or ISO 8601 with a year of four digits. */
const DATE =
  /^(?:-?\d{1,18}|(\d{4}-\d\d-\d\d)(?:T(?:[01]\d|2[0-3])(?::[0-5]\d){1,2}(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)?)?)$/;
const BASE64 = /^[A-Za-z\d+/]*={0,2}$/;
const NUMBER = /^-?\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i;
/** The search engine sets these itself. */
const INTERNAL =
  /^index\.(?:uuid|version\.|creation_date|provided_name|blocks\.|verified_|history\.|resize\.)/;

/** @param types the new types by field, from `findWiderTypes` */
export async function widenIndex(
  engine: SearchEngine,
  name: string,
  { mapping, types }: { readonly mapping: MappingNode; readonly types: ReadonlyMap<string, string> },
  signal: AbortSignal,
): Promise<void> {
  const path = `/${encodeURIComponent(name)}`;
  const action = `copy the index ${name}, to change the types of ${[...types.keys()].join(', ')}`;
  const send = (method: 'GET' | 'PUT' | 'POST', target: string, body?: object) =>
    engine.send({ method, path: target, ...(body && { body: JSON.stringify(body) }), signal });
  const describe = async () =>
    Object.entries(
      requireJson(await send('GET', `${path}?flat_settings`), action) as Record<string, IndexDescription>,
    );
  const { moldau_widened: _noted, ...meta } = mapping['_meta'] ?? {};
  if ((await describe()).length !== 1)
    throw new ConnectorFailure(`Cannot ${action}. Let the alias name only one index.`);
  requireJson(
    await send('PUT', `${path}/_mapping`, { _meta: { ...meta, moldau_widened: [...types] } }),
    action,
  );
  const blocked = requireJson(await send('PUT', `${path}/_block/write`), action) as { acknowledged: boolean };
  const [source, { aliases, mappings, settings }] = (await describe())[0]!;
  if (!blocked.acknowledged || settings['index.blocks.write'] !== 'true')
    throw new RetriableError(`Cannot ${action}: it still accepts writes.`);
  // A counter could name an index with other documents, such as the unfinished copy of a deleted index.
  const target = `${name}-moldau-${hash('sha256', String(settings['index.uuid'])).slice(0, 12)}`;
  const widened = Object.fromEntries(types.entries().map(([field, type]) => [field, toFieldMapping(type)]));
  const created = await send('PUT', `/${encodeURIComponent(target)}`, {
    settings: Object.fromEntries(Object.entries(settings).filter(([key]) => !INTERNAL.test(key))),
    mappings: {
      ...mappings,
      _meta: { moldau_origin: settings['index.uuid'], ...meta },
      properties: { ...mappings.properties, ...widened },
    },
  });
  if (!created.text.includes('resource_already_exists')) requireJson(created, action);
  const documents = new StoredDocuments(engine, signal);
  for await (const page of documents.list(source, 'sources'))
    await documents.write(
      page.map((each) => ({ ...each, type: 'index', index: target, source: JSON.stringify(each.source) })),
    );
  const added = Object.entries({ [name]: {}, ...aliases }).map(([alias, options]) => ({
    add: { ...options, index: target, alias },
  }));
  const swapped = await send('POST', '/_aliases', {
    actions: [...added, { remove_index: { index: source } }],
  });
  // Another task can have been first.
  if ((await describe())[0]![0] === source) requireJson(swapped, action);
}

/** Returns undefined if the index does not exist. For an alias, it describes the newest index. */
export async function identifyIndex(
  engine: SearchEngine,
  name: string,
  signal: AbortSignal,
): Promise<IndexIdentity | undefined> {
  const path = `/${encodeURIComponent(name)}?flat_settings`;
  const response = await engine.send({ method: 'GET', path, signal });
  if (isMissingIndex(response)) return undefined;
  const indexes = requireJson(response, `read the index ${name}`) as Record<string, IndexDescription>;
  const index = Object.keys(indexes).sort().at(-1);
  if (index === undefined) return undefined;
  const { mappings, settings } = indexes[index]!;
  return { index, origin: mappings['_meta']?.moldau_origin ?? String(settings['index.uuid']) };
}

/** Returns the types that the rows need, by field, or else those of an unfinished copy. */
export function findWiderTypes(
  mapping: MappingNode,
  records: readonly DocumentRecord[],
): Map<string, string> {
  const types = new Map(mapping['_meta']?.moldau_widened);
  // Without their sources, the documents cannot be copied.
  if (types.size > 0 || '_source' in mapping) return types;
  for (const [field, { type = 'object', format }] of Object.entries(mapping.properties ?? {})) {
    if (!WIDENED_TYPES.has(type) || format !== undefined) continue;
    for (const record of records) {
      const value = isPlainObject(record.value) ? getField(record.value, field) : null;
      const current = types.get(field) ?? type;
      const schema = record.valueSchema?.fields?.find((each) => each.field === field);
      const isFormatted = type === 'date' || type === 'binary';
      const needed = [isFormatted ? tryToPayload(schema, value) : value]
        .flat()
        .map((item) => findWiderType(current, item));
      const wider = WIDE_TYPES.findLast((each) => needed.includes(each));
      if (wider === undefined || record.unavailable?.includes(field) === true) continue;
      types.set(field, getTemporalType(schema) === undefined ? wider : 'text');
    }
  }
  return types;
}

/** The encoder later rejects only the record of an invalid value. */
function tryToPayload(schema: DataSchema | undefined, value: unknown): unknown {
  try {
    return toPayload(schema, value ?? null, READABLE);
  } catch (error) {
    if (error instanceof DataError) return null;
    throw error;
  }
}

function isDate(text: string): boolean {
  const [match, day] = DATE.exec(text) ?? [];
  return match !== undefined && (day === undefined || new Date(day).getUTCDate() === Number(day.slice(-2)));
}

function findWiderType(type: string, value: unknown): string | undefined {
  if (type === 'text' || !(isNumeric(value) || typeof value === 'string' || typeof value === 'boolean'))
    return undefined;
  const text = String(value);
  if (type === 'date') return isDate(text) ? undefined : 'text';
  if (type === 'binary') return text.length % 4 === 0 && BASE64.test(text) ? undefined : 'text';
  if (type === 'boolean') return text === 'true' || text === 'false' ? undefined : 'text';
  if (!NUMBER.test(text) || !Number.isFinite(Number(text))) return isNumeric(value) ? undefined : 'text';
  const bits = INTEGER_BITS[type];
  if (bits === undefined) return undefined;
  const fits = (width: number): boolean =>
    /^-?\d+$/.test(text) && BigInt.asIntN(width, BigInt(text)) === BigInt(text);
  if (fits(bits)) return undefined;
  return fits(64) ? 'long' : 'double';
}
