// Sink `webhook`: posts records to a URL. Settings have the names of the well-known HTTP sink connector.
//
//     2xx taken      408, 425, 429, 5xx, no answer: again      401, 403, 404, 405, 410, 3xx: the settings are wrong      other 4xx: the record is

import { READABLE, toPayload } from '../../data/payload.ts';
import type { Clock } from '@moldau/runtime';
import { ConnectorFailure, defineSink, type SinkRecord, RetriableError } from '../../connector.ts';
import {
  anyText,
  flag,
  list,
  optional,
  secret,
  type Setting,
  text,
  url,
  whole,
} from '../../settings/setting.ts';
import { firstLook } from '../../sink/first-look.ts';
import { inHalves, SomeRefused } from '../../sink/in-halves.ts';
import { type HttpTarget, refuseLogin, request } from '../http-request.ts';
import { signatureHeaders, signingKey } from './signature.ts';

export const webhook = defineSink({
  name: 'webhook',
  doc: 'posts records to a URL, one by one or in batches',
  otherNames: ['io.aiven.kafka.connect.http.HttpSinkConnector'],
  settings: {
    'http.url': url('where records are posted'),
    'http.headers.authorization': optional(
      secret(text('the header "authorization", such as Bearer and a token')),
    ),
    'http.headers.content.type': text('what the header "content-type" says', { default: 'application/json' }),
    'http.headers.additional': optional(secret(list('more headers: name:value'))),
    'signature.secret': optional(
      secret(signingSecret('the secret with which requests are signed, by the rules of Standard Webhooks')),
    ),
    'batching.enabled': flag('whether a request has several records', { default: false }),
    'batch.max.size': whole('records in one request, at most', { default: 500, min: 1 }),
    'batch.prefix': anyText('what stands before them', { default: '' }),
    'batch.separator': anyText('between them', { default: '\n' }),
    'batch.suffix': anyText('and behind them', { default: '' }),
    'http.timeout': whole('seconds that an answer may take', { default: 30, min: 1 }),
  },
  withoutEffect: {
    'http.authorization.type': 'there is a header "authorization" or there is none',
    'max.retries': 'errors.retry.timeout says how long is tried',
    'retry.backoff.ms': 'pauses grow up to errors.retry.delay.max.ms',
    'kafka.retry.backoff.ms': 'pauses grow up to errors.retry.delay.max.ms',
    'max.outstanding.records': 'buffer.memory is the limit, in bytes',
  },
  check: (settings) =>
    settings['http.headers.additional']?.some((each) => !/^[\w-]+:./.test(each)) === true
      ? ['"http.headers.additional" has to be of headers such as x-shop:moonjar.']
      : [],
  batchSize: (settings) => settings['batch.max.size'],
  async open({ settings, clock, tell }) {
    const authorization = settings['http.headers.authorization'];
    const more = settings['http.headers.additional']?.map((each) => /^([^:]+):(.*)$/.exec(each)!.slice(1));
    const target: Target = {
      called: 'The receiver',
      setting: 'http.url',
      timeout: settings['http.timeout'] * 1000,
      headers: {
        ...Object.fromEntries(more ?? []),
        'content-type': settings['http.headers.content.type'],
        ...(authorization === undefined ? {} : { authorization }),
      },
      url: settings['http.url'],
      key: settings['signature.secret'],
      clock,
    };
    // Whatever it answers: there is a receiver.
    await firstLook(() => request(target, target.url, { method: 'HEAD', redirect: 'manual' }), tell);
    const [before, between, behind] = settings['batching.enabled']
      ? [settings['batch.prefix'], settings['batch.separator'], settings['batch.suffix']]
      : ['', '', ''];
    return {
      async write(records, { refuse, signal }) {
        const post = (part: readonly SinkRecord[]): Promise<void> =>
          send(target, part, before + part.map(bodyOf).join(between) + behind, signal);
        const parts = settings['batching.enabled'] ? [records] : records.map((record) => [record]);
        for (const part of parts) await inHalves(part, post, refuse);
      },
    };
  },
});

interface Target extends HttpTarget {
  readonly url: string;
  readonly key: Buffer | undefined;
  readonly clock: Clock;
}

function bodyOf({ value, valueSchema }: SinkRecord): string {
  return typeof value === 'string' ? value : JSON.stringify(toPayload(valueSchema, value, READABLE));
}

async function send(
  target: Target,
  records: readonly SinkRecord[],
  body: string,
  signal: AbortSignal,
): Promise<void> {
  const [first, last] = [records[0]!, records.at(-1)!];
  // The same records have the same id whenever they are sent. It has no dots: they divide what is signed.
  const id = `${first.topic}+${first.partition}+${first.offset}+${last.offset}`.replaceAll('.', '_');
  const signature =
    target.key === undefined ? {} : signatureHeaders(target.key, id, body, target.clock.now());
  const headers = { 'webhook-id': id, ...signature };
  const response = await request(
    target,
    target.url,
    { method: 'POST', body, headers, redirect: 'manual' },
    signal,
  );
  if (response.ok) return await response.body?.cancel();
  refuseLogin(target, response, '"http.headers.authorization" and "signature.secret"');
  const { status } = response;
  const said = `The receiver at ${new URL(target.url).origin} answers ${status}: ${(await response.text()).slice(0, 300)}`;
  if (status >= 500 || [408, 425, 429].includes(status)) throw new RetriableError(said);
  if (status < 400 || [404, 405, 410].includes(status))
    throw new ConnectorFailure(`${said} Check "http.url".`);
  throw new SomeRefused(said);
}

function signingSecret(doc: string): Setting<Buffer> {
  return {
    ...text(doc),
    default: undefined,
    kind: 'whsec_ and at least 16 bytes in base64',
    parse: signingKey,
  };
}
