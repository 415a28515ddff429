import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readLine } from './log-formats.ts';

const COMMON = '203.0.113.7 - ann [20/Dec/2026:09:00:00 +0900] "GET /books?q=1 HTTP/1.1" 200 5120';

void test('reads what web servers write, with its time', () => {
  const { value, timestamp } = readLine(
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
  });
  assert.deepEqual((readLine(COMMON, 'common').value as { agent: unknown }).agent, null);
});

void test('a request that is none is kept as it came', () => {
  const line = '::1 - - [20/Dec/2026:09:00:00 +0000] "\\x16\\x03\\xec\\xb1\\x85" 400 - "-" "-"';
  const value = readLine(line, 'combined').value as Readonly<Record<string, unknown>>;
  assert.equal(value['request'], '\u0016\u0003책');
  assert.deepEqual([value['method'], value['size'], value['agent'], value['user']], [null, null, null, null]);
});

void test('JSON is what it says, text itself, and another format is refused', () => {
  assert.deepEqual(readLine('{"a":1}', 'json').value, { a: 1 });
  assert.equal(readLine('{"a":1}', 'text').value, '{"a":1}');
  assert.throws(() => readLine('{', 'json'), { name: 'DataError' });
  assert.throws(() => readLine('started', 'combined'), /no line of the format combined/);
});
