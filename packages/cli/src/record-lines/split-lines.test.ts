import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { splitLines } from './split-lines.ts';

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
