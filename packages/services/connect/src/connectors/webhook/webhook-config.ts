// The configs of the `webhook` sink. They are the union of the configs of Aiven's and Confluent's HTTP sink
// connectors. If `http.api.url` is set, Confluent's defaults apply. Otherwise, if `connector.class` is a Java
// class name, Aiven's defaults apply.
//
// The config of Confluent's HTTP Sink V2 connector is translated to the config names of V1. V2 can define
// several APIs (`api1`, `api2`, ...), but only `api1` is supported here.
//
// Invariants:
// - A non-empty `apiN.*` config is translated or rejected, never ignored.

import {
  boolean,
  type ConfigKey,
  important,
  integer,
  list,
  nonEmptyString,
  oneOf,
  optional,
  type ParsedConfig,
  secret,
  string,
} from '../../config/config-def.ts';
import { type RawConfig, toConfigString } from '../../config/parse-config.ts';
import { javaPattern } from '../../transforms/java-pattern.ts';
import {
  basicAuthHeader,
  DIRECT_TRANSPORT,
  transportConfigDef,
  validateTransportConfig,
} from '../../toolkit/http-client.ts';
import { RETRY_CONFIG_DEF } from '../../toolkit/retry-config.ts';
import { signingKey } from './webhook-auth.ts';

const MAX_TIMEOUT_MS = 2 ** 31 - 1;

export const WEBHOOK_TRANSPORT = { ...DIRECT_TRANSPORT, proxy: 'http.proxy.' };

export const WEBHOOK_CONFIG_DEF = {
  'http.url': important(
    optional(urlTemplate('the URL; ${topic}, ${key} and ${field.path} are replaced in its path and query')),
  ),
  'http.api.url': optional(urlTemplate("Confluent's name for http.url")),
  'request.method': oneOf('the request method', ['POST', 'PUT', 'PATCH'], { default: 'POST' }),
  'http.headers.authorization': important(optional(secret(nonEmptyString('the Authorization header')))),
  'http.headers.content.type': nonEmptyString('the Content-Type header', { default: 'application/json' }),
  'http.headers.additional': optional(secret(list('additional headers, as name:value'))),
  headers: optional(
    secret(nonEmptyString('additional headers, as name:value, separated by header.separator')),
  ),
  'sensitive.headers': optional(
    secret(nonEmptyString('additional headers with secret values, in the same format as the headers config')),
  ),
  'header.separator': nonEmptyString('the separator between the entries of the headers config', {
    default: '|',
  }),
  'auth.type': oneOf('the authentication method', ['none', 'basic', 'oauth2'], { default: 'none' }),
  'http.authorization.type': optional(
    oneOf("Aiven's name for auth.type; static sends http.headers.authorization", [
      'none',
      'static',
      'oauth2',
    ]),
  ),
  'connection.user': optional(nonEmptyString('the user for basic authentication')),
  'connection.password': optional(secret(nonEmptyString('the password for basic authentication'))),
  'oauth2.token.url': optional(urlTemplate('the token endpoint for the OAuth 2.0 client credentials grant')),
  'oauth2.access.token.url': optional(urlTemplate("Aiven's name for oauth2.token.url")),
  'oauth2.client.id': optional(nonEmptyString('the client id')),
  'oauth2.client.secret': optional(secret(nonEmptyString('the client secret'))),
  'oauth2.client.scope': optional(nonEmptyString('the scope')),
  'oauth2.client.auth.mode': oneOf(
    'whether the client secret is sent in the Authorization header (`header`) or in the ' +
      'form-encoded body (`url`)',
    ['header', 'url'],
    {
      default: 'header',
    },
  ),
  'oauth2.client.authorization.mode': optional(
    oneOf("Aiven's name for oauth2.client.auth.mode", ['header', 'url']),
  ),
  'oauth2.token.property': nonEmptyString('the field of the response that holds the token', {
    default: 'access_token',
  }),
  'oauth2.response.token.property': optional(nonEmptyString("Aiven's name for oauth2.token.property")),
  'signature.secret': optional(secret(signingSecret('the secret that signs requests (Standard Webhooks)'))),
  'request.body.format': oneOf(
    'with `string`, strings and bytes are sent unchanged and other values as JSON. With `json`, ' +
      'every value is sent as JSON',
    ['string', 'json'],
    { default: 'string' },
  ),
  'batching.enabled': boolean(
    'whether a request can contain several records. Default with http.api.url: true',
    {
      default: false,
    },
  ),
  'batch.max.size': integer('maximum number of records in one request. Default with http.api.url: 1', {
    default: 500,
    min: 1,
  }),
  'batch.key.pattern': string(
    'records share a request only if this pattern expands to the same text; ${topic} and ${key} are replaced',
    {
      default: '',
    },
  ),
  'batch.prefix': string('the text before the records', { default: '' }),
  'batch.separator': string('the text between the records. Default with http.api.url: a comma', {
    default: '\n',
  }),
  'batch.suffix': string("the text after the records. Default with Aiven's class name: a newline", {
    default: '',
  }),
  'batch.json.as.array': boolean('whether the json format wraps the records in an array', { default: true }),
  'regex.patterns': optional(nonEmptyString('regular expressions whose matches are replaced in each record')),
  'regex.replacements': string('the replacement for each of regex.patterns', { default: '' }),
  'regex.separator': nonEmptyString('the separator in regex.patterns and regex.replacements', {
    default: '~',
  }),
  'behavior.on.null.values': oneOf(
    "how to handle a null value. Default with http.api.url: ignore; with Aiven's class name: fail",
    ['send', 'ignore', 'log', 'delete', 'fail'],
    { default: 'send' },
  ),
  'behavior.on.error': oneOf(
    'how to handle a record that cannot be delivered. With `fail`, errors.tolerance decides ' +
      'whether the task fails',
    ['fail', 'log', 'ignore'],
    {
      default: 'fail',
    },
  ),
  'retry.on.status.codes': optional(
    statusCodes(
      'the status codes that are retried, as codes and ranges; `500-` means 500 and above. Default: ' +
        'all except 400, 409, 412, 413, 414 and 422',
    ),
  ),
  ...RETRY_CONFIG_DEF,
  'http.timeout': integer('the timeout of one request, in seconds', { default: 30, min: 1, max: 2_000_000 }),
  'http.request.timeout.ms': optional(
    integer('the timeout of one request, in ms; overrides http.timeout', { min: 1, max: MAX_TIMEOUT_MS }),
  ),
  'reporter.result.topic.name': optional(nonEmptyString('a topic for the response to each delivered record')),
  'reporter.error.topic.name': optional(
    nonEmptyString('a topic for the error of each record that was not delivered'),
  ),
  'report.errors.as': oneOf(
    'the value written to the error topic: the error message, or the HTTP response as JSON',
    ['error_string', 'http_response'],
    {
      default: 'error_string',
    },
  ),
  ...transportConfigDef(WEBHOOK_TRANSPORT),
};

export type WebhookConfig = ParsedConfig<typeof WEBHOOK_CONFIG_DEF>;

export function webhookDefaults(raw: RawConfig): RawConfig {
  if (raw['http.api.url'] !== undefined)
    return {
      'batching.enabled': true,
      'batch.max.size': 1,
      'batch.separator': ',',
      'behavior.on.null.values': 'ignore',
    };
  return raw['connector.class'] === 'webhook'
    ? {}
    : { 'batch.suffix': '\n', 'behavior.on.null.values': 'fail' };
}

export function validateWebhookConfig(config: WebhookConfig): readonly string[] {
  const errors = [...validateTransportConfig(WEBHOOK_TRANSPORT, config)];
  if ((config['http.url'] === undefined) === (config['http.api.url'] === undefined))
    errors.push('Set exactly one of "http.url" and "http.api.url" to the URL that receives the records.');
  try {
    requestHeaders(config);
  } catch {
    errors.push(
      '"headers" and "http.headers.additional" must hold valid HTTP headers, such as x-shop:moonjar.',
    );
  }
  const auth = authType(config);
  if (auth === 'basic' && config['connection.user'] === undefined)
    errors.push('"auth.type" is basic, which needs "connection.user".');
  if (auth === 'static' && config['http.headers.authorization'] === undefined)
    errors.push('"http.authorization.type" is static, which needs "http.headers.authorization".');
  const oauth = [tokenUrl(config), config['oauth2.client.id'], config['oauth2.client.secret']];
  if (auth === 'oauth2' && oauth.includes(undefined))
    errors.push('OAuth 2.0 needs "oauth2.token.url", "oauth2.client.id" and "oauth2.client.secret".');
  if (config['request.body.format'] === 'json' && !config['batch.json.as.array'] && batchSize(config) > 1)
    errors.push('"batch.json.as.array" can be false only if "batch.max.size" is 1.');
  if (replacements(config) === undefined)
    errors.push(
      '"regex.patterns" must hold valid regular expressions, and "regex.replacements" must hold one ' +
        'replacement for each of them.',
    );
  return errors;
}

export function webhookWarnings(config: WebhookConfig): readonly string[] {
  const warnings: string[] = [];
  const warnIfSet = (name: keyof WebhookConfig, reason: string): void => {
    if ((config[name] ?? '') !== '') warnings.push(`"${name}" has no effect: ${reason}.`);
  };
  if (authType(config) !== 'basic') warnIfSet('connection.user', '"auth.type" is not basic');
  if (authType(config) !== 'oauth2') warnIfSet('oauth2.client.id', '"auth.type" is not oauth2');
  if (config['http.authorization.type'] === 'none')
    warnIfSet('http.headers.authorization', '"http.authorization.type" is none');
  if (config['request.body.format'] === 'json') warnIfSet('batch.prefix', '"request.body.format" is json');
  else if (!config['batching.enabled']) warnIfSet('batch.prefix', '"batching.enabled" is false');
  return warnings;
}

export function authType(config: WebhookConfig): 'none' | 'basic' | 'static' | 'oauth2' {
  return config['http.authorization.type'] ?? config['auth.type'];
}

export function tokenUrl(config: WebhookConfig): string | undefined {
  return config['oauth2.token.url'] ?? config['oauth2.access.token.url'];
}

export function batchSize(config: WebhookConfig): number {
  return config['batching.enabled'] ? config['batch.max.size'] : 1;
}

/** Headers that the HTTP client sets itself. The client fails any request that already has one of them. */
const CONNECTION_HEADERS = ['content-length', 'expect', 'keep-alive', 'transfer-encoding', 'upgrade'];

/**
 * Returns the headers that are sent with every request.
 *
 * @throws TypeError if a header is invalid
 */
export function requestHeaders(config: WebhookConfig): Record<string, string> {
  const separated = [config.headers, config['sensitive.headers']].flatMap(
    (item) => item?.split(config['header.separator']) ?? [],
  );
  const headers = new Headers();
  for (const line of [...(config['http.headers.additional'] ?? []), ...separated]) {
    if (line.trim() === '') continue;
    const colon = line.indexOf(':');
    headers.append(line.slice(0, Math.max(0, colon)).trim(), line.slice(colon + 1));
  }
  if (CONNECTION_HEADERS.some((name) => headers.has(name))) throw new TypeError('connection header');
  if (!headers.has('content-type')) headers.set('content-type', config['http.headers.content.type']);
  const authorization = config['http.headers.authorization'];
  if (authorization !== undefined && config['http.authorization.type'] !== 'none')
    headers.set('authorization', authorization);
  const basic = authType(config) === 'basic';
  return {
    ...Object.fromEntries(headers),
    ...(basic ? basicAuthHeader(config['connection.user'], config['connection.password']) : {}),
  };
}

/**
 * Returns each pattern of `regex.patterns` with its replacement, or undefined if the `regex.*` configs are
 * invalid.
 */
export function replacements(config: WebhookConfig): readonly (readonly [RegExp, string])[] | undefined {
  const separator = config['regex.separator'];
  const patterns = config['regex.patterns']?.split(separator).map(javaPattern) ?? [];
  if (patterns.length === 0) return [];
  const texts = config['regex.replacements'].split(separator);
  if (texts.length !== patterns.length || patterns.includes(undefined)) return undefined;
  return patterns.map((pattern, index) => [new RegExp(pattern!, `${pattern!.flags}g`), texts[index]!]);
}

/**
 * Defines a config for a URL with placeholders. The host must not contain a placeholder, because record data
 * must not decide where credentials are sent.
 */
function urlTemplate(doc: string): ConfigKey<string> {
  return {
    ...nonEmptyString(doc),
    kind: 'a URL such as https://host/path, without credentials, and without placeholders in the host',
    parse: (value) =>
      /^https?:\/\/[^/?#@$]+(?:[/?#]|$)/i.test(value.trim()) && URL.canParse(value)
        ? value.trim()
        : undefined,
  };
}

function statusCodes(doc: string): ConfigKey<(status: number) => boolean> {
  return {
    ...nonEmptyString(doc),
    default: undefined,
    kind: 'status codes and ranges, such as 404,429,500-',
    parse(value) {
      const ranges = value.split(',').map((part) => /^(\d{3})(?:(-)(\d{3})?)?$/.exec(part.trim()));
      if (ranges.includes(null)) return undefined;
      return (status) =>
        ranges.some((range) => {
          const [, first, dash, last = dash === undefined ? first : 999] = range!;
          return status >= Number(first) && status <= Number(last);
        });
    },
  };
}

function signingSecret(doc: string): ConfigKey<Buffer> {
  return {
    ...nonEmptyString(doc),
    default: undefined,
    kind: 'whsec_ followed by a base64-encoded key of at least 16 bytes',
    parse: signingKey,
  };
}

export const HTTP_V2_CLASS = 'io.confluent.connect.http.sink.GenericHttpSinkConnector';

const SAME_NAME_IN_V1 = [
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
  ...SAME_NAME_IN_V1.map((name) => [`api1.${name}`, name] as const),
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
    // Configuration UIs submit every key, and leave the unused ones empty.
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
