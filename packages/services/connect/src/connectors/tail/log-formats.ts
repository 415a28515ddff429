// Parses one log line in one of four formats. `text` is the line itself, `json` is one JSON value, and
// `common` and `combined` are the access log formats of web servers:
//
//     [vhost] host[, proxy]... ident user [time] "request" status size "referrer" "agent"
//
//     shop:443 203.0.113.7 - ann [20/Dec/2026:09:00:00 +0900] "GET / HTTP/1.1" 200 512 "-" "curl"
//
// Invariant: parsing takes linear time for any line, because HTTP clients control the user, request, referrer
// and agent fields.

import { isIP } from 'node:net';
import { DataError } from '@moldau/schemas/data/data-error';
import { JavaDateFormat } from '@moldau/schemas/data/java-date-format';
import { parseJson } from '@moldau/schemas/data/json';
import type { DataSchema } from '@moldau/schemas/data/schema';
import type { SourceRecord } from '../../api/source-api.ts';

export const LOG_FORMATS = ['text', 'json', 'common', 'combined'] as const;
export type LogFormat = (typeof LOG_FORMATS)[number];

const TEXT: DataSchema = { type: 'string' };
const TIME = new JavaDateFormat('dd/MMM/yyyy:HH:mm:ss Z');
/**
 * Matches the `[time]` field of an access log. Servers escape quotes in the user name, so a user name cannot
 * imitate this field.
 */
const TIME_FIELD = / \[(\d\d?\/\w{3}\/\d{4}:\d\d:\d\d:\d\d [+-]\d{4})\] (?=")/;
const STATUS_AND_SIZE = /^ (\d{3}|-) (\d{1,15}|-)(?= |$)/;

const optional = (field: string, type: DataSchema['type']) => ({ field, type, optional: true }) as const;
const WEB_SCHEMA: DataSchema = {
  type: 'struct',
  name: 'WebRequest',
  fields: [
    { field: 'host', type: 'string' },
    optional('user', 'string'),
    { field: 'time', type: 'string' },
    { field: 'request', type: 'string' },
    optional('method', 'string'),
    optional('path', 'string'),
    optional('protocol', 'string'),
    optional('status', 'int32'),
    optional('size', 'int64'),
    optional('referrer', 'string'),
    optional('agent', 'string'),
    optional('vhost', 'string'),
    optional('proxies', 'string'),
  ],
};

/**
 * Parses a line as a record.
 *
 * @throws DataError if the line does not match the format
 */
export function parseLine(line: string, format: LogFormat): SourceRecord {
  if (format === 'text') return { value: line, valueSchema: TEXT };
  if (format === 'json') return { value: parseJson(line) };
  const fail = (): never => {
    throw new DataError(`The line does not have the ${format} log format.`);
  };
  const timeField = TIME_FIELD.exec(line) ?? fail();
  const { vhost, host, proxies, user } = parseClient(line.slice(0, timeField.index)) ?? fail();
  const time = TIME.parse(timeField[1]!);
  const [request, afterRequest] = readQuoted(line.slice(timeField.index + timeField[0].length - 1)) ?? fail();
  const [numbers, status, size] = STATUS_AND_SIZE.exec(afterRequest) ?? fail();
  const [referrer, afterReferrer] =
    format === 'common' ? ['-', ''] : (readQuoted(afterRequest.slice(numbers.length)) ?? fail());
  const [agent] = format === 'common' ? ['-'] : (readQuoted(afterReferrer) ?? fail());
  const [, method, path, protocol] = /^([A-Z]+) (\S+)(?: (HTTP\/\S+))?$/.exec(request) ?? [];
  const value = {
    host,
    user: nullIfAbsent(user),
    time: time.toISOString(),
    request,
    method: method ?? null,
    path: path ?? null,
    protocol: protocol ?? null,
    status: status === '-' ? null : Number(status),
    size: size === '-' ? null : Number(size),
    referrer: nullIfAbsent(referrer),
    agent: nullIfAbsent(agent),
    vhost,
    proxies,
  };
  // Kafka has no negative timestamps.
  return { value, valueSchema: WEB_SCHEMA, ...(time.getTime() < 0 ? {} : { timestamp: time.getTime() }) };
}

/** Parses `[vhost] host[, proxy]... ident user`. The user name may contain spaces. */
function parseClient(
  text: string,
): { vhost: string | null; host: string; proxies: string | null; user: string } | undefined {
  const words = text.split(' ');
  const [first = '', second = ''] = words;
  // The second word is the host if the line starts with a vhost. Otherwise it is usually the ident, which is
  // "-" or a user name.
  const isSecondWordHost = second.includes('.') || second.includes(',') || isIP(second) !== 0;
  const isForwardedForEmpty =
    second === '-' && words[2] === '-' && /^[^:]*[a-z][^:]*(?::\d+)?$/i.test(first.slice(0, 300));
  const hasVhost = words.length >= 4 && !first.includes(',') && (isSecondWordHost || isForwardedForEmpty);
  const start = hasVhost ? 1 : 0;
  let end = start;
  while (words[end]?.endsWith(',') === true) end++;
  if (words.length < end + 3) return undefined;
  const [host = '', ...proxies] = words
    .slice(start, end + 1)
    .join('')
    .split(',');
  const user = words.slice(end + 2).join(' ');
  return {
    vhost: hasVhost ? first : null,
    host,
    proxies: proxies.length === 0 ? null : proxies.join(', '),
    // Apache writes an empty user name as "".
    user: user === '""' ? '' : unescape(user),
  };
}

/**
 * Reads a space and a quoted string at the start of `text`. Returns the unescaped content and the rest of
 * `text`, or undefined if `text` does not start that way.
 */
function readQuoted(text: string): readonly [content: string, rest: string] | undefined {
  if (!text.startsWith(' "')) return undefined;
  for (let index = 2; index < text.length; index += text[index] === '\\' ? 2 : 1)
    if (text[index] === '"') return [unescape(text.slice(2, index)), text.slice(index + 1)];
  return undefined;
}

const nullIfAbsent = (text: string): string | null => (text === '-' || text === '' ? null : text);

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const ESCAPES: Readonly<Record<string, string>> = { b: '\b', n: '\n', r: '\r', t: '\t', v: '\v' };

/**
 * Decodes backslash escapes such as \" and \xEC. Escaped bytes that are not UTF-8 stay escaped, so that
 * nothing is lost.
 */
function unescape(text: string): string {
  // The repetition limit of 12,000 bytes keeps the regular expression's stack small. It is divisible by 2, 3
  // and 4, so it does not split a character if all characters in the match have the same length in UTF-8.
  return text.replaceAll(/\\(["\\bnrtv])|(?:\\x[0-9a-fA-F]{2}){1,12000}/g, (escape, letter?: string) => {
    if (letter !== undefined) return ESCAPES[letter] ?? letter;
    try {
      return utf8.decode(Buffer.from(escape.replaceAll('\\x', ''), 'hex'));
    } catch {
      return escape;
    }
  });
}
