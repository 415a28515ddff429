// Converts keys and values between the forms that the page shows and edits.
//
// Invariant: JSON is formatted as text and its numbers are never converted, so they keep all their digits.
import type { Payload } from '../../../src/api/records/record-contract.ts';

/** Deeper levels are not indented further, so that the output stays proportional to the input. */
const MAX_INDENT = 24;
/** A row of this many bytes fits a phone. */
const HEX_ROW_BYTES = 8;

export function isJson(text: string): boolean {
  if (!/^\s*[[{]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Returns the id in a key, such as 123 for {"id":123}. Returns undefined for unknown binary data. */
export function idOf({ format, text }: Payload): string | undefined {
  if (format === 'hex')
    return [8, 16].includes(text.length)
      ? String(BigInt.asIntN(4 * text.length, BigInt(`0x${text}`)))
      : undefined;
  const payload = /^\{"schema":.*,"payload":(.*)$/s.exec(text)?.[1]?.slice(0, -1) ?? text;
  const field = /^\{\s*"[^"]*":\s*("[^"\\]*"|-?\d+)\s*\}$/.exec(payload)?.[1] ?? payload;
  return isJson(field) ? text : field.replace(/^"([^"\\]*)"$/, '$1');
}

/** Indents JSON text. The text may be truncated. */
export function indentJson(text: string): string {
  const parts: string[] = [];
  let [depth, previous] = [0, ''];
  for (let at = 0; at < text.length; at++) {
    const character = text[at]!;
    if (' \t\r\n'.includes(character)) continue;
    const [isAfterOpening, isClosing] = [previous === '{' || previous === '[', '}]'.includes(character)];
    if (isAfterOpening) depth += 1;
    if (isClosing) depth = Math.max(0, depth - 1);
    if (isAfterOpening !== isClosing || previous === ',')
      parts.push(`\n${'  '.repeat(Math.min(depth, MAX_INDENT))}`);
    const start = at;
    if (character === '"') for (at++; at < text.length && text[at] !== '"'; at++) if (text[at] === '\\') at++;
    parts.push(character === ':' ? ': ' : text.slice(start, at + 1));
    previous = character;
  }
  return parts.join('');
}

function fromBase64(base64: string): Uint8Array<ArrayBuffer> {
  const binary = atob(base64);
  const bytes = new Uint8Array(binary.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = binary.charCodeAt(at);
  return bytes;
}

/** Returns the bytes of a key or value of the API. */
export function toBytes(bytes: string | { readonly base64: string }): Uint8Array<ArrayBuffer> {
  return typeof bytes === 'string' ? new TextEncoder().encode(bytes) : fromBase64(bytes.base64);
}

/** Formats bytes like `hexdump -C`. */
export function hexDump(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let at = 0; at < bytes.length; at += HEX_ROW_BYTES) {
    const row = [...bytes.subarray(at, at + HEX_ROW_BYTES)];
    const hex = row.map((byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const text = row.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex.padEnd(3 * HEX_ROW_BYTES - 1)}  ${text}`);
  }
  return lines.join('\n');
}

/** Compresses a schema, so that it fits in a URL. The API accepts the result as `schema`. */
export async function packSchema(text: string): Promise<string> {
  const compressed = new Blob([text]).stream().pipeThrough(new CompressionStream('deflate-raw'));
  const bytes = new Uint8Array(await new Response(compressed).arrayBuffer());
  return `deflate:${btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))}`;
}

/** Reverses `packSchema`. */
export async function unpackSchema(schema: string): Promise<string> {
  if (!schema.startsWith('deflate:')) return schema;
  const compressed = new Blob([fromBase64(schema.slice('deflate:'.length))]);
  return new Response(compressed.stream().pipeThrough(new DecompressionStream('deflate-raw'))).text();
}
