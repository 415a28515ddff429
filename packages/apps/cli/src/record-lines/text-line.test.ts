import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { createTextLineParser, splitLines } from './text-line.ts';

const text = (bytes: Uint8Array | null): string | null =>
  bytes === null ? null : Buffer.from(bytes).toString('latin1');
const parse = (
  line: string,
  options: Partial<Parameters<typeof createTextLineParser>[0]>,
): (string | null)[] => {
  const { key, value } = createTextLineParser({
    keySeparator: undefined,
    tombstones: false,
    headers: [],
    ...options,
  })(Buffer.from(line, 'latin1'));
  return [text(key), text(value)];
};

test('parses a line as a value, or as a key and a value', () => {
  assert.deepEqual(parse('a:b', {}), [null, 'a:b']);
  assert.deepEqual(parse('a:b:c', { keySeparator: ':' }), ['a', 'b:c']);
  assert.deepEqual(parse('a=>b', { keySeparator: '=>' }), ['a', 'b']);
  assert.deepEqual(parse('\xff:\xfe', { keySeparator: ':' }), ['\xff', '\xfe'], 'invalid UTF-8 is preserved');
  assert.throws(() => parse('ab', { keySeparator: ':' }), /no ":" between key and value/);
});

test('treats an empty value as a tombstone only with --tombstones', () => {
  assert.deepEqual(parse('a:', { keySeparator: ':' }), ['a', '']);
  assert.deepEqual(parse('a:', { keySeparator: ':', tombstones: true }), ['a', null]);
  assert.deepEqual(parse('', { tombstones: true }), [null, null]);
});

async function lines(chunks: readonly Buffer[], maxBytes?: number): Promise<string[]> {
  const found: string[] = [];
  async function* source(): AsyncGenerator<Buffer> {
    yield* chunks;
  }
  for await (const batch of splitLines(source(), maxBytes)) {
    for (const line of batch) found.push(line.toString('latin1'));
  }
  return found;
}

test('yields the same lines for any chunk boundaries', async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.stringMatching(/^[a-c\xff]{0,5}$/), { maxLength: 8 }),
      fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 10 }),
      async (texts, chunkSizes) => {
        const input = Buffer.from(texts.map((text) => `${text}\n`).join(''), 'latin1');
        const chunks: Buffer[] = [];
        for (let at = 0, cut = 0; at < input.length; cut++) {
          const size = chunkSizes[cut % chunkSizes.length]!;
          chunks.push(input.subarray(at, at + size));
          at += size;
        }
        assert.deepEqual(await lines(chunks), texts);
      },
    ),
  );
});

test('handles CRLF and an unterminated last line', async () => {
  assert.deepEqual(await lines([Buffer.from('a\r\nb')]), ['a', 'b']);
  assert.deepEqual(await lines([]), []);
});

test('rejects an overlong line before it exhausts memory', async () => {
  await assert.rejects(lines([Buffer.alloc(60, 'x'), Buffer.alloc(60, 'x')], 100), /longer than 100 bytes/);
});
