import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseLine } from './log-formats.ts';

const COMMON = '203.0.113.7 - ann [20/Dec/2026:09:00:00 +0900] "GET /books?q=1 HTTP/1.1" 200 5120';

void test('parses an access log line and uses its time as the timestamp', () => {
  const { value, timestamp } = parseLine(
    `${COMMON} "https://shop.example/" "Mozilla/5.0 (\\"X\\")"`,
    'combined',
  );
  assert.equal(timestamp, Date.UTC(2026, 11, 20));
  assert.deepEqual(value, {
    host: '203.0.113.7',
    user: 'ann',
    time: '2026-12-20T00:00:00.000Z',
    request: 'GET /books?q=1 HTTP/1.1',
    method: 'GET',
    path: '/books?q=1',
    protocol: 'HTTP/1.1',
    status: 200,
    size: 5120,
    referrer: 'https://shop.example/',
    agent: 'Mozilla/5.0 ("X")',
    vhost: null,
    proxies: null,
  });
  assert.deepEqual((parseLine(COMMON, 'common').value as { agent: unknown }).agent, null);
});

void test('keeps a malformed request line unparsed', () => {
  const line = '::1 - - [20/Dec/2026:09:00:00 +0000] "\\x16\\x03\\xec\\xb1\\x85" 400 - "-" "-"';
  const value = parseLine(line, 'combined').value as Readonly<Record<string, unknown>>;
  assert.equal(value['request'], '\u0016\u0003책');
  assert.deepEqual([value['method'], value['size'], value['agent'], value['user']], [null, null, null, null]);
});

void test('parses JSON, passes text through, and rejects a line of another format', () => {
  assert.deepEqual(parseLine('{"a":1}', 'json').value, { a: 1 });
  assert.equal(parseLine('{"a":1}', 'text').value, '{"a":1}');
  assert.throws(() => parseLine('{', 'json'), { name: 'DataError' });
  assert.throws(() => parseLine('started', 'combined'), /does not have the combined log format/);
});

const REST = '[20/Dec/2026:09:00:00 +0000] "GET / HTTP/1.1" 200 5';
const fields = (line: string, format: 'common' | 'combined' = 'common'): Readonly<Record<string, unknown>> =>
  parseLine(line, format).value as Readonly<Record<string, unknown>>;

void test('separates the vhost, the client and its proxies', () => {
  for (const [prefix, ...expected] of [
    ['203.0.113.7, 10.0.0.1, 10.0.0.2 - ann', null, '203.0.113.7', '10.0.0.1, 10.0.0.2', 'ann'],
    ['203.0.113.7,10.0.0.1 - -', null, '203.0.113.7', '10.0.0.1', null],
    ['shop.example:443 203.0.113.7 - -', 'shop.example:443', '203.0.113.7', null, null],
    ['shop 2001:db8::1, 10.0.0.1 - ann lee', 'shop', '2001:db8::1', '10.0.0.1', 'ann lee'],
    ['shop.example:443 - - -', 'shop.example:443', '-', null, null],
    ['client.example - ann lee', null, 'client.example', null, 'ann lee'],
    ['203.0.113.7 - - 10.0.0.9', null, '203.0.113.7', null, '- 10.0.0.9'],
    ['::1 - ""', null, '::1', null, null],
    ['::1 - a [01/Jan/2000:00:00:00 +0000] \\x22b', null, '::1', null, 'a [01/Jan/2000:00:00:00 +0000] "b'],
  ]) {
    const { vhost, host, proxies, user } = fields(`${prefix} ${REST}`);
    assert.deepEqual([vhost, host, proxies, user], expected);
  }
});

void test('decodes each escape once, and keeps bytes that are not UTF-8', () => {
  const line = String.raw`::1 - - ${REST} "\\x41\t" "\xff\xfe"`;
  const { referrer, agent } = fields(line, 'combined');
  assert.deepEqual([referrer, agent], ['\\x41\t', String.raw`\xff\xfe`]);
});

void test('parses or rejects very long hostile lines', () => {
  for (const filler of [' [', ' [x] "', '\\', 'a, ', 'a'])
    assert.throws(() => fields(`a b ${filler.repeat(1_000_000)}`), /does not have the common log format/);
  const agent = String.raw`\"\x41`.repeat(200_000);
  assert.equal(fields(`::1 - - ${REST} "-" "${agent}"`, 'combined')['agent'], '"A'.repeat(200_000));
  assert.throws(() => fields(`::1 - - ${REST}${'0'.repeat(20)}`), /does not have the common log format/);
});
