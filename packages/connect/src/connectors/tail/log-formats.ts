// What the lines of a log say. `text`: themselves; `json`: an object each; `common` and `combined`: what web servers write.
//
//     203.0.113.7 - ann [20/Dec/2026:09:00:00 +0900] "GET /books?q=1 HTTP/1.1" 200 5120 "https://shop.example/" "Mozilla/5.0"
//     host     ident user  time                       request                 status size   combined: referrer     agent

import type { SourceRecord } from '../../connector.ts';
import { parseJson } from '../../data/json.ts';
import { JavaDateFormat } from '../../data/java-date-format.ts';
import type { DataSchema } from '../../data/schema.ts';

export const LOG_FORMATS = ['text', 'json', 'common', 'combined'] as const;
export type LogFormat = (typeof LOG_FORMATS)[number];

const TEXT: DataSchema = { type: 'string' };
const QUOTED = '"((?:[^"\\\\]|\\\\.)*)"';
const COMMON = `^(\\S+) (\\S+) (.+?) \\[([^\\]]+)\\] ${QUOTED} (\\d{3}|-) (\\d+|-)`;
const WEB = { common: new RegExp(COMMON), combined: new RegExp(`${COMMON} ${QUOTED} ${QUOTED}`) };
const TIME = new JavaDateFormat('dd/MMM/yyyy:HH:mm:ss Z');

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
  ],
};

/** @throws Error when the line is of another format */
export function readLine(line: string, format: LogFormat): SourceRecord {
  if (format === 'text') return { value: line, valueSchema: TEXT };
  if (format === 'json') return { value: parseJson(line) };
  const found = WEB[format].exec(line);
  if (found === null) throw new TypeError(`it is no line of the format ${format}`);
  const [, host, , user, at, request, status, size, referrer, agent] = found;
  const time = TIME.parse(at!);
  const asked = plain(request!);
  const [, method, path, protocol] = /^([A-Z]+) (\S+)(?: (HTTP\/\S+))?$/.exec(asked) ?? [];
  const value = {
    host,
    user: known(user),
    time: time.toISOString(),
    request: asked,
    method: method ?? null,
    path: path ?? null,
    protocol: protocol ?? null,
    status: numberOf(status),
    size: numberOf(size),
    referrer: known(referrer),
    agent: known(agent),
  };
  return { value, valueSchema: WEB_SCHEMA, timestamp: time.getTime() };
}

const known = (text: string | undefined): string | null =>
  text === undefined || text === '-' || text === '' ? null : plain(text);

const numberOf = (text: string | undefined): number | null =>
  text === undefined || text === '-' ? null : Number(text);

/** Web servers write quotes and what is no ASCII as \" and \xEC. */
function plain(text: string): string {
  if (!text.includes('\\')) return text;
  return text
    .replaceAll(/(?:\\x[0-9a-fA-F]{2})+/g, (bytes) =>
      Buffer.from(bytes.replaceAll('\\x', ''), 'hex').toString(),
    )
    .replaceAll(/\\(["\\])/g, '$1');
}
