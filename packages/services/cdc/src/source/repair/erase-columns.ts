// Erases columns from a change event that the source has read back from its topic. It does no I/O.
//
// Invariant: the result still fits the event's schema, so a reader decodes the other columns as before.

import { isEnvelope } from '@moldau/change-events';
import { fromPayload } from '@moldau/schemas/data/conform';
import { mismatch } from '@moldau/schemas/data/data-error';
import { type Data, type DataSchema, isPlainObject } from '@moldau/schemas/data/schema';

const ZERO_PAYLOADS: Partial<Record<DataSchema['type'], unknown>> = {
  boolean: false,
  string: '',
  bytes: 'AA==',
  array: [],
  map: {},
};

/**
 * Returns the event with null or a stand-in for the columns that are not kept. Returns the same object if it
 * has no such column.
 *
 * @throws DataError if the value is not a change event
 */
export function eraseColumns({ schema, value }: Data, keeps: (column: string) => boolean): unknown {
  if (!isEnvelope(value)) throw mismatch('a change event', value);
  let event = value;
  for (const part of ['before', 'after'] as const) {
    const row = value[part];
    if (!isPlainObject(row) || Object.keys(row).every((name) => keeps(name))) continue;
    const entries = Object.entries(row).map(([name, cell]) => {
      if (keeps(name)) return [name, cell] as const;
      const field = findField(findField(schema, part), name);
      return [name, fromPayload(field, toZeroPayload(field), false)] as const;
    });
    event = { ...event, [part]: Object.fromEntries(entries) };
  }
  return event;
}

function findField(schema: DataSchema | undefined, name: string): DataSchema | undefined {
  return schema?.fields?.find(({ field }) => field === name);
}

function toZeroPayload(schema: DataSchema | undefined): unknown {
  if (schema === undefined || schema.optional === true) return null;
  if (schema.fields === undefined) return ZERO_PAYLOADS[schema.type] ?? 0;
  return Object.fromEntries(schema.fields.map((each) => [each.field, toZeroPayload(each)]));
}
