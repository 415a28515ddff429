// Tests the failures that a working registry cannot produce. The registry package tests the operations.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { RegistryClient, type RegistryClientOptions, type RegistryError } from './registry-client.ts';

function clientFor(
  respond: (url: string) => Response | Promise<Response>,
  options: Partial<RegistryClientOptions> = {},
) {
  const requests: { url: string; authorization: string | null }[] = [];
  const client = new RegistryClient({
    url: 'http://a',
    async transport(url, { headers }) {
      requests.push({ url, authorization: new Headers(headers).get('authorization') });
      return respond(url);
    },
    ...options,
  });
  return { client, requests };
}

test('classifies responses by status, error code and shape', async () => {
  for (const [status, body, code] of [
    [200, '<html>', 'UNAVAILABLE'],
    [200, '[1]', 'UNAVAILABLE'],
    [429, '', 'UNAVAILABLE'],
    [503, '{"error_code":50001}', 'UNAVAILABLE'],
    [403, '{"error_code":40301}', 'ACCESS_DENIED'],
    [404, '{"error_code":40401}', 'NOT_FOUND'],
    [404, '{"error_code":404}', 'UNEXPECTED_RESPONSE'],
    [302, '', 'UNEXPECTED_RESPONSE'],
    [409, '', 'INCOMPATIBLE'],
    [422, '', 'REJECTED'],
  ] as const) {
    const { client } = clientFor(() => new Response(body, { status }));
    await assert.rejects(client.listSubjects(), { code, status, retriable: code === 'UNAVAILABLE' });
  }
});

test('tries each URL once, and stays with the one that works', async () => {
  let working = 'http://c/';
  const respond = (url: string) => new Response('[]', { status: url.startsWith(working) ? 200 : 500 });
  const { client, requests } = clientFor(respond, { url: 'http://a, http://b/,http://c/sr' });
  await client.listSubjects();
  await client.listContexts();
  working = 'none';
  await assert.rejects(client.listContexts(), { code: 'UNAVAILABLE' });
  assert.deepEqual(
    requests.map(({ url }) => url.slice('http://'.length)),
    [
      'a/subjects',
      'b/subjects',
      'c/sr/subjects',
      'c/sr/contexts',
      'c/sr/contexts',
      'a/contexts',
      'b/contexts',
    ],
  );
});

test('sends the credentials of the URL or the options, and keeps them out of errors', async () => {
  const fail = (): never => assert.fail('refused');
  const basic = clientFor(fail, { url: 'http://ann:p%40ss@a' });
  await assert.rejects(
    basic.client.listSubjects(),
    ({ message }: RegistryError) => !/ann|p.*ss/.test(message.replace('cannot', '')),
  );
  assert.deepEqual(basic.requests, [
    { url: 'http://a/subjects', authorization: `Basic ${btoa('ann:p@ss')}` },
  ]);
  const tokens = ['one', 'two', 'secret\n'];
  const bearer = clientFor(() => new Response('[]'), { auth: { token: async () => tokens.shift()! } });
  await bearer.client.listSubjects();
  await bearer.client.listSubjects();
  await assert.rejects(
    bearer.client.listSubjects(),
    ({ message }: RegistryError) => !message.includes('secret'),
  );
  assert.deepEqual(
    bearer.requests.map(({ authorization }) => authorization),
    ['Bearer one', 'Bearer two'],
  );
});

test('ends a request at its deadline or signal, even if the body never ends', async () => {
  const clock = new SimulatedClock();
  const abort = new AbortController();
  const { client } = clientFor(() => new Response(new ReadableStream()), {
    clock,
    requestTimeout: 50,
    signal: abort.signal,
  });
  const late = client.listSubjects();
  clock.advance(50);
  await assert.rejects(late, { code: 'UNAVAILABLE', message: /no response within 50 ms/ });
  const aborted = client.listSubjects();
  abort.abort(new Error('stopped'));
  await assert.rejects(aborted, { message: 'stopped' });
});

test('stops reading at maxResponseBytes, and following references at a limit', async () => {
  const endless = new ReadableStream({ pull: (controller) => controller.enqueue(new Uint8Array(100)) });
  const { client } = clientFor(() => new Response(endless), { maxResponseBytes: 1000 });
  await assert.rejects(client.listSubjects(), /larger than 1000 bytes/);
  const chain = clientFor(() => {
    const references = [{ name: `n${chain.requests.length}`, subject: 's', version: 1 }];
    return Response.json({ id: 1, subject: 's', version: 1, schema: '', references });
  });
  await assert.rejects(chain.client.resolveId(1), /more than 1000 schemas/);
});

test('rejects a subject that would address another resource, and invalid options', async () => {
  const { client, requests } = clientFor(() => new Response('{}'));
  for (const subject of ['', '.', '..'])
    await assert.rejects(client.deleteConfig(subject), { code: 'REJECTED' });
  assert.deepEqual(requests, []);
  for (const options of [{ url: 'localhost:8081' }, { url: [] }, { url: 'http://a', requestTimeout: 0 }])
    assert.throws(() => new RegistryClient(options), { code: 'INVALID_ARGUMENT' });
});

test('names the URL if the response is not that of a registry', async () => {
  for (const [status, body, namesUrl] of [
    [200, '<html>', true],
    [404, '{"error_code":404}', true],
    [404, '{"error_code":40401}', false],
    [500, '', false],
  ] as const)
    await assert.rejects(
      clientFor(() => new Response(body, { status })).client.listSubjects(),
      ({ message }: RegistryError) => message.includes('check that http://a is') === namesUrl,
    );
});

test('says how to correct a TLS mismatch', async () => {
  for (const [url, message, code, expected] of [
    ['https://a', 'any text', 'ERR_SSL_WRONG_VERSION_NUMBER', /Use an http:\/\/ URL/],
    ['https://a', 'any text', 'ERR_SSL_PACKET_LENGTH_TOO_LONG', /Use an http:\/\/ URL/],
    ['https://a', 'SSL routines:wrong version number', 'EPROTO', /Use an http:\/\/ URL/],
    ['https://a', 'alert handshake failure', 'EPROTO', /handshake failure$/],
    ['http://a', 'other side closed', 'UND_ERR_SOCKET', /use an https:\/\/ URL/],
    ['https://a', 'other side closed', 'UND_ERR_SOCKET', /closed$/],
    [
      'https://a',
      'self-signed certificate in certificate chain',
      'SELF_SIGNED_CERT_IN_CHAIN',
      /trust the registry's CA/,
    ],
  ] as const) {
    const cause = Object.assign(new Error(message), { code });
    const { client } = clientFor(() => Promise.reject(new TypeError('fetch failed', { cause })), { url });
    await assert.rejects(client.listSubjects(), expected);
  }
});
