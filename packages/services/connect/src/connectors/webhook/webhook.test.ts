import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { parseJson } from '@moldau/schemas/data/json';
import { RetriableError } from '../../api/connector.ts';
import type { SinkRecord } from '../../api/writer-api.ts';
import { startDisconnectingProxy } from '../../../test-support/disconnecting-proxy.ts';
import { writeAndFlush, openSink, type TestSink, sinkRecord } from '../../../test-support/open-sink.ts';
import { signatureHeaders, signingKey } from './webhook-auth.ts';

interface Received {
  readonly line: string;
  readonly body: string;
  readonly headers: IncomingHttpHeaders;
}

async function receiver(
  t: TestContext,
  respond: (body: string, headers: IncomingHttpHeaders) => number,
): Promise<{ url: string; received: Received[] }> {
  const received: Received[] = [];
  const server = createServer((request, response) => {
    void text(request).then((body) => {
      if (request.method !== 'HEAD')
        received.push({ line: `${request.method} ${request.url}`, body, headers: request.headers });
      const status = request.method === 'HEAD' ? 200 : respond(body, request.headers);
      response.writeHead(status, { location: '/elsewhere' }).end(`{"access_token":"t${received.length}"}`);
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, received };
}

const SECRET = 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw';

async function post(url: string, config: Readonly<Record<string, unknown>> = {}): Promise<readonly string[]> {
  const sink = await openSink({ 'connector.class': 'webhook', 'http.url': url, ...config });
  const writer = await sink.openPartition({ topic: 'clicks', partition: 0 }, new AbortController().signal);
  return writeAndFlush(
    writer,
    [1, 2, 3, 4].map((n) => sinkRecord(n, null, { n })),
  );
}

void test('produces the signature from the example in the Standard Webhooks specification', () => {
  const signed = signatureHeaders(
    signingKey(SECRET)!,
    'msg_p5jXN8AQM9LWM0D4loKWxJek',
    '{"test": 2432232314}',
    1_614_265_330_000,
  );
  assert.deepEqual(signed, {
    'webhook-timestamp': '1614265330',
    'webhook-signature': 'v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=',
  });
});

void test('repeats the id for the same record, but not for another record at the same offset', async (t) => {
  const { url, received } = await receiver(t, () => 204);
  const sink = await openSink({ 'connector.class': 'webhook', 'http.url': url });
  const first = sinkRecord(7, null, { n: 1 });
  for (const record of [first, { ...first }, { ...first, value: { n: 2 } }, { ...first, timestamp: 1 }])
    await writeAndFlush(await sink.openPartition(first, t.signal), [record]);
  const ids = received.map(({ headers }) => headers['webhook-id']);
  assert.deepEqual(
    ids.map((id) => ids.indexOf(id)),
    [0, 0, 2, 3],
  );
});

void test('posts records one by one, or in batches with the configured framing', async (t) => {
  const { url, received } = await receiver(t, () => 204);
  await post(url, { 'http.headers.authorization': 'Bearer x', 'http.headers.additional': 'x-shop:moonjar' });
  assert.deepEqual(
    received.map(({ body }) => body),
    ['{"n":1}', '{"n":2}', '{"n":3}', '{"n":4}'],
  );
  const { headers } = received[0]!;
  assert.deepEqual([headers.authorization, headers['x-shop']], ['Bearer x', 'moonjar']);
  assert.match(String(headers['webhook-id']), /^clicks\+0\+1\+1\+[\da-f]{12}$/);
  received.length = 0;
  const list = { 'batching.enabled': true, 'batch.prefix': '[', 'batch.separator': ',', 'batch.suffix': ']' };
  await post(url, { ...list, 'signature.secret': SECRET });
  assert.equal(received[0]!.body, '[{"n":1},{"n":2},{"n":3},{"n":4}]');
  assert.match(String(received[0]!.headers['webhook-signature']), /^v1,.{44}$/);
});

void test('classifies responses as record errors or retriable errors', async (t) => {
  const { url } = await receiver(t, (body) => (body.includes('3') ? 422 : 200));
  assert.match(
    (await post(url, { 'batching.enabled': true })).join(),
    /^3: The receiver at http.* responded with 422/,
  );
  for (const [status, expected] of [
    [401, /401.*check the credentials/],
    [404, /404.*check "http.url"/],
    [503, /responded with 503/],
    [429, /responded with 429/],
  ] as const) {
    const { url: receiverUrl } = await receiver(t, () => status);
    await assert.rejects(
      post(receiverUrl),
      (error: Error) => expected.test(error.message) && error instanceof RetriableError,
    );
  }
});

/** Runs the sink under Confluent's class name, and retries as the runtime does. */
async function deliver(
  url: string,
  config: Readonly<Record<string, unknown>>,
  records: readonly SinkRecord[],
  beforeFlush = (): void => {},
): Promise<TestSink & { rejected: readonly number[] }> {
  const sink = await openSink({
    'connector.class': 'io.confluent.connect.http.HttpSinkConnector',
    'http.api.url': url,
    ...config,
  });
  const writer = await sink.openPartition({ topic: 'clicks', partition: 0 }, new AbortController().signal);
  const rejected: number[] = [];
  await writer.put(
    records,
    records.length,
    ({ offset }) => void rejected.push(offset),
    () => Promise.resolve(),
  );
  beforeFlush();
  for (let attempt = 0; ; attempt++) {
    try {
      await writer.flush(true);
      return { ...sink, rejected };
    } catch (error) {
      if (!(error instanceof RetriableError) || attempt > 100) throw error;
    }
  }
}

const numbered = (...values: readonly unknown[]): readonly SinkRecord[] =>
  values.map((value, index) => sinkRecord(index, `k${index}`, value));

void test("follows the defaults and body formats of Confluent's HTTP sink", async (t) => {
  const { url, received } = await receiver(t, () => 200);
  const records = numbered('a', null, parseJson('{"id":9007199254740993,"price":10.0}'));
  const exact = '{"id":9007199254740993,"price":10.0}';
  const cases: readonly (readonly [Record<string, unknown>, readonly string[]])[] = [
    [{}, ['a', exact]],
    [{ 'batch.max.size': 5, 'batch.prefix': '<', 'batch.suffix': '>' }, [`<a,${exact}>`]],
    [{ 'batch.max.size': 5, 'batch.key.pattern': '${key}' }, ['a', exact]],
    [{ 'request.body.format': 'json' }, ['["a"]', `[${exact}]`]],
    [{ 'request.body.format': 'json', 'batch.json.as.array': false }, ['"a"', exact]],
    [{ 'regex.patterns': '\\d+~^(a)', 'regex.replacements': 'N~$1$1' }, ['aa', '{"id":N,"price":N.N}']],
  ];
  for (const [config, bodies] of cases) {
    await deliver(url, config, records);
    assert.deepEqual(
      received.splice(0).map(({ body }) => body),
      bodies,
    );
  }
});

void test('builds the URL from the record, and keeps record data inside its path segment', async (t) => {
  const { url, received } = await receiver(t, () => 200);
  const config = {
    'request.method': 'put',
    'behavior.on.null.values': 'delete',
    headers: 'Content-Type: text/plain|X-Url:http://a',
    'auth.type': 'BASIC',
    'connection.user': 'a',
    'connection.password': 'b',
  };
  const records = [
    sinkRecord(0, '../a?b', 'x'),
    sinkRecord(1, '..', 'x'),
    sinkRecord(2, null, 'x'),
    sinkRecord(3, 7, null),
  ];
  assert.deepEqual((await deliver(`${url}/\${topic}/\${key}/`, config, records)).rejected, [1, 2]);
  assert.deepEqual(
    received.map(({ line }) => line),
    ['PUT /clicks/..%2Fa%3Fb/', 'DELETE /clicks/7/'],
  );
  const { headers } = received[0]!;
  assert.deepEqual(
    [headers['content-type'], headers['x-url'], headers.authorization],
    ['text/plain', 'http://a', 'Basic YTpi'],
  );
  await assert.rejects(deliver('http://${key}.example/', {}, records), /placeholders in the host/);
});

void test('applies max.retries, retry.on.status.codes and behavior.on.error to each request', async (t) => {
  const { url, received } = await receiver(t, Number);
  const records = numbered('200', '400', '503', '201');
  const config = { 'max.retries': 1, 'retry.on.status.codes': '400-' };
  await assert.rejects(deliver(url, config, records), /503.* failed 2 times/);
  received.length = 0;
  const reporter = { 'reporter.result.topic.name': '${connector}-ok', 'reporter.error.topic.name': 'errors' };
  const { rejected, logged, produced } = await deliver(
    url,
    { ...config, ...reporter, 'behavior.on.error': 'log' },
    records,
  );
  assert.deepEqual(
    received.map(({ body }) => body),
    ['200', '400', '400', '503', '503', '201'],
  );
  assert.deepEqual([rejected, logged.length], [[], 2]);
  assert.deepEqual(
    produced.map(({ topic }) => topic),
    ['sink-ok', 'errors', 'errors', 'sink-ok'],
  );
});

void test('requests a new OAuth token when the receiver rejects the current one', async (t) => {
  const tokens = await receiver(t, () => 200);
  const { url, received } = await receiver(t, (_, { authorization }) =>
    authorization === 'Bearer t2' ? 200 : 401,
  );
  const oauth = { 'oauth2.token.url': tokens.url, 'oauth2.client.id': 'a', 'oauth2.client.secret': 'b' };
  await deliver(url, { 'auth.type': 'OAUTH2', ...oauth }, numbered('x', 'y'));
  assert.deepEqual(
    received.map(({ headers }) => headers.authorization),
    ['Bearer t1', 'Bearer t2', 'Bearer t2'],
  );
  assert.deepEqual(
    [tokens.received[0]!.body, tokens.received[0]!.headers.authorization],
    ['grant_type=client_credentials', 'Basic YTpi'],
  );
});

void test('delivers every record in order when the connection breaks at any step', async (t) => {
  const { url, received } = await receiver(t, (body) => (body.includes('bad') ? 422 : 200));
  const proxy = await startDisconnectingProxy(Number(new URL(url).port));
  t.after(() => proxy.close());
  const steps = await proxy.atEveryStep(async (arm) => {
    const records = numbered('a', 'bad', 'b', 'c');
    const { rejected } = await deliver(
      `http://127.0.0.1:${proxy.port}`,
      { 'batch.max.size': 2 },
      records,
      arm,
    );
    const accepted = received.splice(0).flatMap(({ body }) => (body.includes('bad') ? [] : body.split(',')));
    assert.deepEqual([[...new Set(accepted)], rejected], [['a', 'b', 'c'], [1]]);
  });
  assert.equal(steps, 4);
});

void test('signs the id, the time and the body that it sends', async (t) => {
  const { url, received } = await receiver(t, () => 204);
  await post(url, { 'signature.secret': SECRET });
  const { body, headers } = received[0]!;
  const sentAtMs = Number(headers['webhook-timestamp']) * 1000;
  assert.partialDeepStrictEqual(
    headers,
    signatureHeaders(signingKey(SECRET)!, String(headers['webhook-id']), body, sentAtMs),
  );
});

void test('batches only records with the same URL and method, up to batch.max.size', async (t) => {
  const { url, received } = await receiver(t, () => 200);
  const records = ['a1', 'a2', 'a3', 'b4', 'b', 'b5'].map((text, offset) =>
    sinkRecord(offset, text[0], text[1] ?? null),
  );
  await deliver(`${url}/\${key}`, { 'batch.max.size': 2, 'behavior.on.null.values': 'delete' }, records);
  assert.deepEqual(
    received.map(({ line, body }) => `${line} ${body}`),
    ['POST /a 1,2', 'POST /a 3', 'POST /b 4', 'DELETE /b ', 'POST /b 5'],
  );
});

void test('rejects a status at once if retry.on.status.codes omits it, except for a DELETE or a 401', async (t) => {
  const statuses = [404, 401, 404];
  const { url } = await receiver(t, () => statuses.shift()!);
  const config = { 'behavior.on.null.values': 'delete', 'retry.on.status.codes': '500-' };
  assert.deepEqual([(await deliver(url, config, numbered(null, 'a'))).rejected, statuses], [[1], []]);
});

void test('rejects a record whose values are together too long for a URL', async (t) => {
  const { url } = await receiver(t, () => 200);
  const records = [sinkRecord(0, 'k'.repeat(5000), 'x'), sinkRecord(1, '\0\r\n', 'x')];
  assert.deepEqual((await deliver(`${url}/\${key}/\${key}`, {}, records)).rejected, [0]);
});

void test('retries a temporary status without a limit, also that of the token endpoint', async (t) => {
  const statuses = [408, 425, 429, ...Array<number>(10).fill(500)];
  const tokenStatuses = [408, 429, 500];
  const { url } = await receiver(t, () => statuses.shift() ?? 200);
  const tokens = await receiver(t, () => tokenStatuses.shift() ?? 200);
  const oauth = { 'oauth2.token.url': tokens.url, 'oauth2.client.id': 'a', 'oauth2.client.secret': 'b' };
  const { rejected } = await deliver(url, { 'auth.type': 'oauth2', ...oauth }, numbered('x'));
  assert.deepEqual([rejected, statuses], [[], []]);
});

void test('does not follow a redirect of the token endpoint with the client secret', async (t) => {
  const { url, received } = await receiver(t, () => 307);
  const oauth = { 'oauth2.token.url': url, 'oauth2.client.id': 'a', 'oauth2.client.secret': 'b' };
  const config = { ...oauth, 'oauth2.client.auth.mode': 'url', 'oauth2.client.scope': 'shop' };
  await assert.rejects(post(url, { 'auth.type': 'oauth2', ...config }), /responded with 307/);
  assert.deepEqual(
    received.map(({ body }) => body),
    ['grant_type=client_credentials&scope=shop&client_id=a&client_secret=b'],
  );
});
