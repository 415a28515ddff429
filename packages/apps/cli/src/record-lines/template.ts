// The output template of `consume -f`. It supports kcat's placeholders, plus named placeholders in braces.
//
//   %t topic   %p partition   %o offset   %k key   %s value   %h headers (a=1,b=2)
//   %T timestamp in ms   %K key size   %S value size   %% a percent sign
//   %{time} ISO 8601 timestamp   %{header:NAME}   %{json:a.b} a field of a JSON value
//   %{key:hex}   %{value:hex}   %{value:base64}   \n \t \\
//
// No newline is added, so a template usually ends with `\n`.
//
// Invariant: %k and %s write the key and value byte for byte, except that control characters are escaped on a
// terminal.

import { fieldAt, type RecordBytes, tryDecodeUtf8, tryParseJsonValue } from '@moldau/client/record-lines';
import { usageFailure } from '../command/command-failure.ts';
import { formatTimestamp } from '../output/format.ts';

/** A record whose key or value may have been replaced with its JSON text. */
export interface DecodedRecord extends RecordBytes {
  /** The record as it is stored. Sizes, hex and base64 describe these bytes. */
  readonly stored?: RecordBytes;
}

/** Renders one placeholder for a record. */
type Part = (record: DecodedRecord) => string | Uint8Array;

export type Template = (record: DecodedRecord) => Uint8Array;

export interface TemplateOptions {
  /** The text to print for null. Default: the empty string. */
  readonly nullText?: string;
  /** Sanitizes record text before it is written to a terminal. */
  readonly sanitize?: (text: string) => string;
}

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', t: '\t', r: '\r', '0': '\0', '\\': '\\' };

/**
 * Parses a template into a function that renders a record.
 * @throws CommandFailure if the template is invalid
 */
export function parseTemplate(text: string, options: TemplateOptions = {}): Template {
  const parts: (string | Part)[] = [];
  const pattern = /\\(.)|%\{([^}]*)\}|%(.)|([^\\%]+)|(.)/gs;
  for (const [token, escape, long, letter, plain] of text.matchAll(pattern)) {
    if (escape !== undefined) parts.push(ESCAPES[escape] ?? token);
    else if (long !== undefined) parts.push(parseNamedPlaceholder(long, options));
    else if (letter === '%') parts.push('%');
    else if (letter !== undefined) parts.push(parseLetterPlaceholder(letter, options));
    else parts.push(plain ?? token);
  }
  return (record) => {
    const rendered = parts.map((part) => (typeof part === 'string' ? part : part(record)));
    if (rendered.every((value) => typeof value === 'string')) return Buffer.from(rendered.join(''));
    return Buffer.concat(rendered.map((value) => (typeof value === 'string' ? Buffer.from(value) : value)));
  };
}

function parseLetterPlaceholder(letter: string, options: TemplateOptions): Part {
  switch (letter) {
    case 't':
      return (record) => record.topic;
    case 'p':
      return (record) => String(record.partition);
    case 'o':
      return (record) => String(record.offset);
    case 'T':
      return (record) => String(record.timestamp);
    case 'k':
      return (record) => renderBytes(record.key, options);
    case 's':
      return (record) => renderBytes(record.value, options);
    case 'K':
      return (record) => String((record.stored ?? record).key?.length ?? -1);
    case 'S':
      return (record) => String((record.stored ?? record).value?.length ?? -1);
    case 'h':
      return (record) => formatHeaders(record, options);
    default:
      throw usageFailure(
        `The template has an unknown placeholder %${letter}.`,
        'Valid placeholders: %t topic, %p partition, %o offset, %k key, %s value, %h headers, %T ' +
          'timestamp, %K %S sizes, %%.',
      );
  }
}

function parseNamedPlaceholder(name: string, options: TemplateOptions): Part {
  const colon = name.indexOf(':');
  const [kind, rest] = colon < 0 ? [name, ''] : [name.slice(0, colon), name.slice(colon + 1)];
  if (kind === 'time' && rest === '') return (record) => formatTimestamp(record.timestamp);
  if (kind === 'header' && rest !== '') {
    return (record) =>
      renderBytes(record.headers.findLast(([header]) => header === rest)?.[1] ?? null, options);
  }
  if (kind === 'json' && rest !== '') {
    return (record) => {
      const field = fieldAt(tryParseJsonValue(record.value), rest);
      if (field === undefined) return options.nullText ?? '';
      const text = typeof field === 'string' ? field : JSON.stringify(field);
      return options.sanitize?.(text) ?? text;
    };
  }
  if ((kind === 'key' || kind === 'value') && (rest === 'hex' || rest === 'base64' || rest === '')) {
    return (record) => {
      const bytes = (rest === '' ? record : (record.stored ?? record))[kind];
      if (bytes === null || rest === '') return renderBytes(bytes, options);
      return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString(rest);
    };
  }
  throw usageFailure(
    `The template has an unknown placeholder %{${name}}.`,
    'Valid placeholders: %{time}, %{header:NAME}, %{json:a.b}, %{key:hex}, %{key:base64}, ' +
      '%{value:hex}, %{value:base64}.',
  );
}

function formatHeaders(record: RecordBytes, options: TemplateOptions): string {
  const text = record.headers
    .map(
      ([name, value]) =>
        `${name}=${value === null ? (options.nullText ?? '') : (tryDecodeUtf8(value) ?? Buffer.from(value).toString('hex'))}`,
    )
    .join(',');
  return options.sanitize?.(text) ?? text;
}

function renderBytes(
  bytes: Uint8Array | null,
  { nullText = '', sanitize }: TemplateOptions,
): string | Uint8Array {
  if (bytes === null) return nullText;
  return sanitize === undefined
    ? bytes
    : sanitize(tryDecodeUtf8(bytes) ?? Buffer.from(bytes).toString('latin1'));
}
