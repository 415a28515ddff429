// The configs of the `webhook` sink. They are the union of Aiven's and Confluent's HTTP sink connectors. The name
// of the URL config selects the defaults: `http.url` is Aiven's, and `http.api.url` is Confluent's.

import type { GivenSettings } from '../../settings/check-settings.ts';
import {
  anyText,
  choice,
  flag,
  list,
  optional,
  secret,
  type Setting,
  type SettingsOf,
  text,
  whole,
} from '../../settings/setting.ts';
import { javaPattern } from '../../transforms/java-pattern.ts';
import { basicLogin } from '../http-request.ts';
import { transportProblems, transportSettings } from '../http-transport.ts';
import { RETRY_SETTINGS } from '../retry-settings.ts';
import { signingKey } from './signature.ts';

const MAX_TIMEOUT_MS = 2 ** 31 - 1;

export const WEBHOOK_TRANSPORT = { tls: 'https.ssl.', proxy: 'http.proxy.' };

export const WEBHOOK_SETTINGS = {
  'http.url': optional(
    urlTemplate('the URL; ${topic}, ${key} and ${field.path} are replaced in its path and query'),
  ),
  'http.api.url': optional(urlTemplate("Confluent's name for http.url")),
  'request.method': choice('the request method', ['POST', 'PUT', 'PATCH'], { default: 'POST' }),
  'http.headers.authorization': optional(secret(text('the Authorization header'))),
  'http.headers.content.type': text('the Content-Type header', { default: 'application/json' }),
  'http.headers.additional': optional(secret(list('additional headers, as name:value'))),
  headers: optional(secret(text('additional headers, as name:value, separated by header.separator'))),
  'sensitive.headers': optional(secret(text('the same as headers'))),
  'header.separator': text('the separator in headers', { default: '|' }),
  'auth.type': choice('the authentication method', ['none', 'basic', 'oauth2'], { default: 'none' }),
  'http.authorization.type': optional(
    choice("Aiven's name for auth.type; static sends http.headers.authorization", [
      'none',
      'static',
      'oauth2',
    ]),
  ),
  'connection.user': optional(text('the user for basic authentication')),
  'connection.password': optional(secret(text('the password for basic authentication'))),
  'oauth2.token.url': optional(urlTemplate('the token endpoint for the OAuth 2.0 client credentials grant')),
  'oauth2.access.token.url': optional(urlTemplate("Aiven's name for oauth2.token.url")),
  'oauth2.client.id': optional(text('the client id')),
  'oauth2.client.secret': optional(secret(text('the client secret'))),
  'oauth2.client.scope': optional(text('the scope')),
  'oauth2.client.auth.mode': choice(
    'whether the client secret is sent in a header or in the form',
    ['header', 'url'],
    {
      default: 'header',
    },
  ),
  'oauth2.client.authorization.mode': optional(
    choice("Aiven's name for oauth2.client.auth.mode", ['header', 'url']),
  ),
  'oauth2.token.property': text('the field of the response that holds the token', {
    default: 'access_token',
  }),
  'oauth2.response.token.property': optional(text("Aiven's name for oauth2.token.property")),
  'signature.secret': optional(secret(signingSecret('the secret that signs requests (Standard Webhooks)'))),
  'request.body.format': choice(
    'string: strings and bytes are sent as they are, and other values as JSON. json: every value is sent as JSON',
    ['string', 'json'],
    { default: 'string' },
  ),
  'batching.enabled': flag('whether a request can contain several records. Default with http.api.url: true', {
    default: false,
  }),
  'batch.max.size': whole('maximum number of records in one request. Default with http.api.url: 1', {
    default: 500,
    min: 1,
  }),
  'batch.key.pattern': anyText(
    'records share a request only if this pattern expands to the same text; ${topic} and ${key} are replaced',
    {
      default: '',
    },
  ),
  'batch.prefix': anyText('the text before the records', { default: '' }),
  'batch.separator': anyText('the text between the records. Default with http.api.url: a comma', { default: '\n' }),
  'batch.suffix': anyText('the text after the records. Default with Aiven\'s class name: a newline', { default: '' }),
  'batch.json.as.array': flag('whether the json format wraps the records in an array', { default: true }),
  'regex.patterns': optional(text('regular expressions that are replaced in each record')),
  'regex.replacements': anyText('the replacement for each of regex.patterns', { default: '' }),
  'regex.separator': text('the separator in regex.patterns and regex.replacements', { default: '~' }),
  'behavior.on.null.values': choice(
    'how to handle a null value. Default with http.api.url: ignore; with Aiven\'s class name: fail',
    ['send', 'ignore', 'log', 'delete', 'fail'],
    { default: 'send' },
  ),
  'behavior.on.error': choice(
    'how to handle a record that cannot be delivered; fail follows errors.tolerance',
    ['fail', 'log', 'ignore'],
    {
      default: 'fail',
    },
  ),
  'retry.on.status.codes': optional(
    statusCodes('the status codes that are retried, such as 404,500-; by default 408,425,429,500-'),
  ),
  ...RETRY_SETTINGS,
  'http.timeout': whole('the timeout of one request, in seconds', { default: 30, min: 1, max: 2_000_000 }),
  'http.request.timeout.ms': optional(whole('the timeout of one request, in ms; overrides http.timeout', { min: 1, max: MAX_TIMEOUT_MS })),
  'reporter.result.topic.name': optional(text('a topic for the response to each delivered record')),
  'reporter.error.topic.name': optional(text('a topic for the error of each record that was not delivered')),
  'report.errors.as': choice(
    'the value in the error topic: the message, or the response as JSON',
    ['error_string', 'http_response'],
    {
      default: 'error_string',
    },
  ),
  ...transportSettings(WEBHOOK_TRANSPORT),
};

export type WebhookSettings = SettingsOf<typeof WEBHOOK_SETTINGS>;

export function webhookDefaults(given: GivenSettings): GivenSettings {
  if (given['http.api.url'] !== undefined)
    return {
      'batching.enabled': true,
      'batch.max.size': 1,
      'batch.separator': ',',
      'behavior.on.null.values': 'ignore',
    };
  return given['connector.class'] === 'webhook'
    ? {}
    : { 'batch.suffix': '\n', 'behavior.on.null.values': 'fail' };
}

export function webhookProblems(settings: WebhookSettings): readonly string[] {
  const problems = [...transportProblems(WEBHOOK_TRANSPORT, settings)];
  if ((settings['http.url'] === undefined) === (settings['http.api.url'] === undefined))
    problems.push('Set exactly one of "http.url" and "http.api.url" to the URL that receives the records.');
  try {
    requestHeaders(settings);
  } catch {
    problems.push(
      '"headers" and "http.headers.additional" must hold valid HTTP headers, such as x-shop:moonjar.',
    );
  }
  const auth = authType(settings);
  if (auth === 'basic' && settings['connection.user'] === undefined)
    problems.push('"auth.type" is basic, which needs "connection.user".');
  if (auth === 'static' && settings['http.headers.authorization'] === undefined)
    problems.push('"http.authorization.type" is static, which needs "http.headers.authorization".');
  const oauth = [tokenUrl(settings), settings['oauth2.client.id'], settings['oauth2.client.secret']];
  if (auth === 'oauth2' && oauth.includes(undefined))
    problems.push('OAuth 2.0 needs "oauth2.token.url", "oauth2.client.id" and "oauth2.client.secret".');
  if (
    settings['request.body.format'] === 'json' &&
    !settings['batch.json.as.array'] &&
    batchSize(settings) > 1
  )
    problems.push('"batch.json.as.array" can be false only if "batch.max.size" is 1.');
  if (replacements(settings) === undefined)
    problems.push(
      '"regex.patterns" must hold valid regular expressions, and "regex.replacements" one text for each.',
    );
  return problems;
}

export function webhookWarnings(settings: WebhookSettings): readonly string[] {
  const warnings: string[] = [];
  const unused = (name: keyof WebhookSettings, reason: string): void => {
    if ((settings[name] ?? '') !== '') warnings.push(`"${name}" has no effect: ${reason}.`);
  };
  if (authType(settings) !== 'basic') unused('connection.user', '"auth.type" is not basic');
  if (authType(settings) !== 'oauth2') unused('oauth2.client.id', '"auth.type" is not oauth2');
  if (settings['http.authorization.type'] === 'none')
    unused('http.headers.authorization', '"http.authorization.type" is none');
  if (settings['request.body.format'] === 'json') unused('batch.prefix', '"request.body.format" is json');
  else if (!settings['batching.enabled']) unused('batch.prefix', '"batching.enabled" is false');
  return warnings;
}

export function authType(settings: WebhookSettings): 'none' | 'basic' | 'static' | 'oauth2' {
  return settings['http.authorization.type'] ?? settings['auth.type'];
}

export function tokenUrl(settings: WebhookSettings): string | undefined {
  return settings['oauth2.token.url'] ?? settings['oauth2.access.token.url'];
}

export function batchSize(settings: WebhookSettings): number {
  return settings['batching.enabled'] ? settings['batch.max.size'] : 1;
}

/** The HTTP client sets these itself, and fails every request that has them. */
const CONNECTION_HEADERS = ['content-length', 'expect', 'keep-alive', 'transfer-encoding', 'upgrade'];

/**
 * Returns the headers that every request has.
 *
 * @throws TypeError if a header is invalid
 */
export function requestHeaders(settings: WebhookSettings): Record<string, string> {
  const separated = [settings.headers, settings['sensitive.headers']].flatMap(
    (each) => each?.split(settings['header.separator']) ?? [],
  );
  const headers = new Headers();
  for (const line of [...(settings['http.headers.additional'] ?? []), ...separated]) {
    if (line.trim() === '') continue;
    const colon = line.indexOf(':');
    headers.append(line.slice(0, Math.max(0, colon)).trim(), line.slice(colon + 1));
  }
  if (CONNECTION_HEADERS.some((name) => headers.has(name))) throw new TypeError('connection header');
  if (!headers.has('content-type')) headers.set('content-type', settings['http.headers.content.type']);
  const authorization = settings['http.headers.authorization'];
  if (authorization !== undefined && settings['http.authorization.type'] !== 'none')
    headers.set('authorization', authorization);
  const basic = authType(settings) === 'basic';
  return {
    ...Object.fromEntries(headers),
    ...(basic ? basicLogin(settings['connection.user'], settings['connection.password']) : {}),
  };
}

/** Returns undefined if the configs are invalid. */
export function replacements(settings: WebhookSettings): readonly (readonly [RegExp, string])[] | undefined {
  const separator = settings['regex.separator'];
  const patterns = settings['regex.patterns']?.split(separator).map(javaPattern) ?? [];
  if (patterns.length === 0) return [];
  const texts = settings['regex.replacements'].split(separator);
  if (texts.length !== patterns.length || patterns.includes(undefined)) return undefined;
  return patterns.map((pattern, at) => [new RegExp(pattern!, `${pattern!.flags}g`), texts[at]!]);
}

/** Record data must not select the host, because requests carry credentials. */
function urlTemplate(doc: string): Setting<string> {
  return {
    ...text(doc),
    kind: 'a URL such as https://host/path, without credentials, and without placeholders in the host',
    parse: (value) =>
      /^https?:\/\/[^/?#@$]+(?:[/?#]|$)/i.test(value.trim()) && URL.canParse(value)
        ? value.trim()
        : undefined,
  };
}

function statusCodes(doc: string): Setting<(status: number) => boolean> {
  return {
    ...text(doc),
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

function signingSecret(doc: string): Setting<Buffer> {
  return {
    ...text(doc),
    default: undefined,
    kind: 'whsec_ and at least 16 bytes in base64',
    parse: signingKey,
  };
}
