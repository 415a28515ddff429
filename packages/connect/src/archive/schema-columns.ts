// Chooses the file schema for a record when `columns` is not set: it is the schema of the record's value.
//
// Records with different schemas go to different files. `schema.compatibility` reduces the number of files by
// writing a record with another version of its schema, but only if that loses no value.
//
// Schemaless records are rejected. The first records of a file would not determine the types of the later ones.

import type { SinkRecord } from '../connector.ts';
import { conform } from '../data/conform.ts';
import { DataError } from '../data/data-error.ts';
import { type DataSchema, memoizeBySchema } from '../data/schema.ts';
import type { Table } from './columns.ts';
import type { FileFormat } from './file-format.ts';

export type Compatibility = 'NONE' | 'BACKWARD' | 'FORWARD' | 'FULL';

/** Limits the caches, because every record can have a new schema. Counts characters of the schemas' JSON. */
const MAX_CACHED = 1_000_000;

/** Returns a function that returns the same format for equal schemas. That function throws DataError. */
export function formatBySchema(
  createFormat: (table: Table) => FileFormat,
  compatibility: Compatibility = 'NONE',
): (record: SinkRecord) => FileFormat {
  const formats = new Map<string, FileFormat>();
  /** The preferred version of each schema, by topic and schema name. */
  const preferred = new Map<string, DataSchema>();
  let cached = 0;
  const formatFor = memoizeBySchema((schema) => {
    const key = JSON.stringify(schema);
    const existing = formats.get(key);
    if (existing !== undefined) return existing;
    if ((cached += key.length) > MAX_CACHED) {
      formats.clear();
      preferred.clear();
      cached = key.length;
    }
    const format = createFormat({ schema: { ...schema, optional: false }, row: ({ value }) => value });
    formats.set(key, format);
    return format;
  });
  const project = ({ topic, value }: SinkRecord, schema: DataSchema): DataSchema => {
    if (compatibility === 'NONE' || schema.version === undefined) return schema;
    const key = `${topic}\n${schema.name}`;
    const current = preferred.get(key);
    const newer = schema.version - (current?.version ?? 0);
    if (current === undefined || (compatibility === 'FORWARD' ? newer < 0 : newer > 0))
      preferred.set(key, schema);
    else if (newer !== 0 && sameMeaning(schema, current) && fits(current, value)) return current;
    return schema;
  };
  return (record) => {
    if (record.value === null)
      throw new DataError('The value is null, so it has no columns. See "behavior.on.null.values".');
    if (record.valueSchema !== undefined) return formatFor(project(record, record.valueSchema));
    throw new DataError(
      'The value has no schema. Set "columns", or use a "value.converter" that provides a schema.',
    );
  };
}

/** False if a value would be reinterpreted, for example microseconds as milliseconds. */
function sameMeaning(a: DataSchema | undefined, b: DataSchema | undefined): boolean {
  if (a === undefined || b === undefined) return true;
  return (
    a.name === b.name &&
    (['items', 'keys', 'values'] as const).every((part) => sameMeaning(a[part], b[part])) &&
    (a.fields ?? []).every((field) =>
      sameMeaning(
        field,
        b.fields?.find((item) => item.field === field.field),
      ),
    )
  );
}

function fits(schema: DataSchema, value: unknown): boolean {
  try {
    conform(schema, value);
    return true;
  } catch (error) {
    if (error instanceof DataError) return false;
    throw error;
  }
}
