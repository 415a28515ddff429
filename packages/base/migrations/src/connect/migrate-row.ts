// Finds the record in a row of an export that an earlier release has written, and called an archive.
//
// The commit files of format 0 and 2 say how the sink has changed the records:
//
//     contents: [[FIRST_VERSION, { valueConverter?, columns?, hasTransforms }], ...]
//
//     columns           row                             record
//     none              {"page":"/"}                    only a value
//     buyer.id, @key    {"buyer_id":"7","key":"ada"}    {"buyer":{"id":"7"}}, with the key ada
//
// With the converter `string`, a value is a JSON string. With `bytes`, that string is in base 64.
//
// Invariant: a row that does not fit the description stays whole, as the record's value.

export interface ExportedRecord {
  readonly key: string | null;
  /** In ISO 8601, or in ms since the Unix epoch. */
  readonly time: string | number | null;
  /** Parsed JSON, or the record's own bytes. */
  readonly value: unknown;
  readonly offset?: number | undefined;
}

interface Contents {
  readonly valueConverter?: unknown;
  readonly columns?: unknown;
}

type Fields = Record<string, unknown>;

/**
 * Returns the conversion for the rows of one file. It takes a row as the value of a record, unless the row
 * has its own key and time.
 *
 * @param contents that field of the partition's newest commit file
 * @param version that of the file's first record
 */
export function migrateRow(contents: unknown, version: bigint): (row: ExportedRecord) => ExportedRecord {
  const entries = Array.isArray(contents) ? (contents as unknown[]) : [];
  const entry = entries.findLast(
    (each) => Array.isArray(each) && /^\d{1,20}$/.test(String(each[0])) && BigInt(String(each[0])) <= version,
  ) as readonly [string, Contents | null] | undefined;
  const { valueConverter, columns } = entry?.[1] ?? {};
  if (Array.isArray(columns)) {
    const paths = new Map(columns.map(String).map(splitColumn));
    return (row) => fromColumns(row, paths);
  }
  const converter = typeof valueConverter === 'string' ? valueConverter : '';
  if (/(?:^string|\.StringConverter)$/.test(converter)) return (row) => fromText(row, 'utf8');
  if (/(?:^bytes|\.ByteArrayConverter)$/.test(converter)) return (row) => fromText(row, 'base64');
  return (row) => row;
}

/** Returns the column's name in the files, and its path. */
function splitColumn(column: string): [name: string, path: string] {
  const [path = ''] = column.split(':');
  const name = path.replace(/^@/, '').replaceAll(/[^\p{L}\d_]/gu, '_');
  return [name.replace(/^(?=\d|$)/, '_'), path];
}

function fromColumns(row: ExportedRecord, paths: ReadonlyMap<string, string>): ExportedRecord {
  const cells = isFields(row.value) ? Object.entries(row.value) : [];
  if (cells.length !== paths.size || !cells.every(([name]) => paths.has(name))) return row;
  const byPath = new Map(cells.map(([name, cell]) => [paths.get(name)!, cell]));
  const value: Fields = {};
  for (const [path, cell] of byPath)
    if (cell !== null && !path.startsWith('@') && !setNested(value, path.split('.'), cell)) return row;
  const key = byPath.get('@key') ?? null;
  const time = byPath.get('@timestamp');
  const offset = Number(byPath.get('@offset') ?? Number.NaN);
  return {
    key: key === null || typeof key === 'string' ? key : JSON.stringify(key),
    time: typeof time === 'string' || typeof time === 'number' ? time : null,
    value,
    offset: Number.isSafeInteger(offset) ? offset : undefined,
  };
}

/** Returns false if another column has taken the place. */
function setNested(fields: Fields, [name = '', ...rest]: readonly string[], cell: unknown): boolean {
  const isNew = !Object.hasOwn(fields, name);
  if (isNew) {
    const value = rest.length === 0 ? cell : {};
    // An assignment to `__proto__` would add no field.
    Object.defineProperty(fields, name, { value, enumerable: true, writable: true, configurable: true });
  }
  const child = fields[name];
  return rest.length === 0 ? isNew : isFields(child) && setNested(child, rest, cell);
}

/** A Parquet file has a text in the column `value`. */
function fromText(row: ExportedRecord, encoding: 'utf8' | 'base64'): ExportedRecord {
  const { value } = row;
  const text = isFields(value) && Object.keys(value).join() === 'value' ? value['value'] : value;
  return typeof text === 'string' ? { ...row, value: Buffer.from(text, encoding) } : row;
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
