// Debezium's ExtractNewDocumentState: replaces a MongoDB change event with the document after the change. The
// event's `after` and the key's `id` are text in MongoDB Extended JSON.
//
//     { op: 'u', after: '{"_id": {"$numberLong": "7"}, "name": "Al"}' }  ->  { _id: 7, name: 'Al' }
//
// Invariants: an event without the full document, or with a BSON type that is not listed here, is rejected.

import { conform, isFieldHolder } from '../data/conform.ts';
import { DataError, mismatch } from '../data/data-error.ts';
import { fromBigInt } from '../data/exact-number.ts';
import { inferSchema } from '../data/infer-schema.ts';
import { parseJson } from '../data/json.ts';
import { type Data, getField, isPlainObject } from '../data/schema.ts';
import { oneOf, boolean } from '../settings/setting.ts';
import { defineTransform } from './transform.ts';

const NULL: Data = { schema: undefined, value: null };

export const extractNewDocumentState = defineTransform({
  name: 'ExtractNewDocumentState',
  className: 'io.debezium.connector.mongodb.transforms.ExtractNewDocumentState',
  doc: 'replaces a Debezium change event from MongoDB with the document after the change',
  configDef: {
    'delete.handling.mode': oneOf(
      'what a delete event becomes: nothing (drop) or a tombstone (none)',
      ['drop', 'none'],
      { default: 'drop' },
    ),
    'drop.tombstones': boolean('whether tombstones are dropped', { default: true }),
  },
  open: (config) => (record) => {
    const id = isFieldHolder(record.key.value) ? getField(record.key.value, 'id') : undefined;
    const event = record.value.value;
    const withValue = (value: Data): typeof record => {
      if (typeof id !== 'string') throw mismatch('a key with the text field "id"', record.key.value);
      return { ...record, key: typed({ id: fromExtendedJson(parseJson(id)) }), value };
    };
    if (event === null) return config['drop.tombstones'] ? undefined : withValue(NULL);
    if (!isFieldHolder(event) || !Object.hasOwn(event, 'op')) return record;
    if (getField(event, 'op') === 'd')
      return config['delete.handling.mode'] === 'drop' ? undefined : withValue(NULL);
    const after = getField(event, 'after');
    if (typeof after !== 'string')
      throw new DataError(
        'The event has no document in "after". Set capture.mode=change_streams_update_full in the source connector.',
      );
    return withValue(typed(fromExtendedJson(parseJson(after))));
  },
});

function typed(value: unknown): Data {
  const schema = inferSchema(value);
  return { schema, value: conform(schema, value) };
}

/**
 * Converts Extended JSON to the data model. parseJson() has already limited the depth.
 *
 * @throws DataError for an unsupported BSON type
 */
function fromExtendedJson(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(fromExtendedJson);
  if (!isPlainObject(value)) return value;
  const entries = Object.entries(value);
  const [type = '', content] = entries[0] ?? [];
  // A DBRef starts with $ref, and is an ordinary document.
  if (!type.startsWith('$') || type === '$ref')
    return Object.fromEntries(entries.map(([name, item]) => [name, fromExtendedJson(item)]));
  const converted = convertScalar(type, content);
  if (converted === undefined)
    throw new DataError(
      `The document has an invalid or unsupported ${type.slice(0, 30).toWellFormed()} value.`,
    );
  return converted;
}

function convertScalar(type: string, content: unknown): unknown {
  if (type === '$date') {
    const time = fromExtendedJson(content);
    const isInstant = typeof time === 'number' || (typeof time === 'string' && /^\d{4}-.*T.*Z$/.test(time));
    return isInstant && !Number.isNaN(new Date(time).getTime()) ? new Date(time) : undefined;
  }
  const text = type === '$binary' && isPlainObject(content) ? content.base64 : content;
  if (typeof text !== 'string') return undefined;
  if (type === '$oid' || type === '$numberDecimal') return text;
  if (type === '$numberLong' || type === '$numberInt')
    return /^-?\d{1,19}$/.test(text) ? fromBigInt(BigInt(text)) : undefined;
  if (type === '$numberDouble') return /^(?:NaN|-?Infinity)$/.test(text) ? Number(text) : parseJson(text);
  if (type !== '$binary') return undefined;
  const bytes = Buffer.from(text, 'base64');
  return bytes.toString('base64') === text ? bytes : undefined;
}
