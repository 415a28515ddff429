// The rows of a dump and their two output formats.
//
//   text   record offset=5 timestamp=1700000000000 key="k1" value=0x00ff
//   JSON   {"row":"record","offset":5,"timestamp":1700000000000,"key":"k1","value":{"hex":"00ff"}}
//
// Invariants: every row is printed on exactly one line.

export type DumpValue =
  | string
  | number
  | boolean
  | null
  | Uint8Array
  | readonly DumpValue[]
  | { readonly [name: string]: DumpValue | undefined };

export interface DumpRow {
  /** The kind of row, such as `file`, `batch`, `record` or `corruption`. */
  readonly row: string;
  readonly [name: string]: DumpValue | undefined;
}

/** Receives the rows in order. A returned promise is awaited before the next row. */
export type DumpSink = (row: DumpRow) => Promise<void> | void;

/** The maximum number of bytes of one value that the text format prints. */
const MAX_TEXT_BYTES = 1000;

export function rowAsText({ row, ...fields }: DumpRow): string {
  const parts = [row];
  for (const [name, value] of Object.entries(fields)) {
    if (value !== undefined) parts.push(`${name}=${valueAsText(value)}`);
  }
  return parts.join(' ');
}

export function rowAsJson(row: DumpRow): string {
  return JSON.stringify(toJsonValue(row));
}

function valueAsText(value: DumpValue): string {
  if (value instanceof Uint8Array) {
    const shown = value.subarray(0, MAX_TEXT_BYTES);
    const suffix = value.length > shown.length ? `...(${value.length} bytes)` : '';
    const text = suffix === '' ? decodeText(shown) : undefined;
    return text === undefined ? `0x${Buffer.from(shown).toString('hex')}${suffix}` : JSON.stringify(text);
  }
  return typeof value === 'string' && /^[\w.:/-]+$/.test(value) ? value : JSON.stringify(toJsonValue(value));
}

function toJsonValue(value: DumpValue | undefined): unknown {
  if (value instanceof Uint8Array) return decodeText(value) ?? { hex: Buffer.from(value).toString('hex') };
  if (Array.isArray(value)) return value.map(toJsonValue);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, toJsonValue(field)]));
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Returns the bytes as text. Returns undefined if they are not valid UTF-8, or if they contain an ASCII
 * control character other than tab, line feed or carriage return.
 */
function decodeText(bytes: Uint8Array): string | undefined {
  try {
    const text = decoder.decode(bytes);
    // eslint-disable-next-line no-control-regex -- the pattern detects control characters
    return /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}
