// Translates a config of Confluent's HTTP Sink V2 connector to the names of its first version.
//
// Invariants: an `apiN.*` config is translated or rejected, never ignored. Only one API is supported.

import { type RawConfig, toConfigString } from '../../settings/check-settings.ts';

export const HTTP_V2_CLASS = 'io.confluent.connect.http.sink.GenericHttpSinkConnector';

const UNCHANGED = [
  'batch.json.as.array',
  'batch.key.pattern',
  'batch.prefix',
  'batch.separator',
  'batch.suffix',
  'behavior.on.null.values',
  'http.connect.timeout.ms',
  'http.request.timeout.ms',
  'max.retries',
  'regex.patterns',
  'regex.replacements',
  'regex.separator',
  'request.body.format',
  'retry.backoff.ms',
  'retry.on.status.codes',
];

const V1_NAMES = new Map([
  ...UNCHANGED.map((name) => [`api1.${name}`, name] as const),
  ['api1.http.request.method', 'request.method'],
  ['api1.http.request.headers', 'headers'],
  ['api1.http.request.sensitive.headers', 'sensitive.headers'],
  ['api1.http.request.headers.separator', 'header.separator'],
  ['api1.max.batch.size', 'batch.max.size'],
]);

const V2_DEFAULTS = { 'request.body.format': 'json', 'batch.json.as.array': false };

/**
 * Translates an HTTP Sink V2 config, and returns any other config unchanged. Appends validation errors to
 * `errors`.
 */
export function translateHttpV2(raw: RawConfig, errors: string[]): RawConfig {
  if (!`.${HTTP_V2_CLASS}`.endsWith(`.${toConfigString(raw['connector.class'])}`)) return raw;
  const {
    'http.api.base.url': base,
    'api1.http.api.path': path,
    'apis.num': count = 1,
    'api1.topics': topics = raw.topics,
    'api1.test.api': testsApi = false,
    ...rest
  } = raw;
  if (base === undefined) errors.push('"http.api.base.url" is missing. Set it to the URL of the API.');
  if (toConfigString(count) !== '1') errors.push('"apis.num" must be 1. Create one connector for each API.');
  if (sortedTopics(topics) !== sortedTopics(raw.topics))
    errors.push('"api1.topics" must list the same topics as "topics".');
  if (toConfigString(testsApi)?.toLowerCase() !== 'false')
    errors.push('"api1.test.api" is not supported: no test record is sent. Set it to false.');
  const translated = Object.entries(rest).flatMap(([name, value]) => {
    if (!/^api\d+\./.test(name)) return [[name, value] as const];
    // Web forms send every config, and leave the unused ones empty.
    if (value === '') return [];
    const v1Name = V1_NAMES.get(name);
    if (v1Name === undefined) errors.push(`"${name}" is not supported. Remove it.`);
    else if (name.endsWith('headers') && /\$\{[^:}]*\}/.test(toConfigString(value) ?? ''))
      errors.push(`"${name}" contains a template variable. Only the URL can have one.`);
    else return [[v1Name, value] as const];
    return [];
  });
  const url = `${toConfigString(base) ?? ''}${toConfigString(path) ?? ''}`;
  return { ...V2_DEFAULTS, ...Object.fromEntries(translated), 'http.api.url': url };
}

function sortedTopics(topics: unknown): string {
  return (toConfigString(topics) ?? '')
    .split(',')
    .map((topic) => topic.trim())
    .toSorted()
    .join();
}
