// Tier: slow, because it takes many seconds.
// Tests all codecs for round trips, the size limit, and typed errors on invalid input.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import {
  CODEC_NAMES,
  codecId,
  codecName,
  type CodecName,
  CompressionError,
  type CompressionErrorCode,
} from './codec.ts';
import { codecs as browserCodecs } from './codecs-browser.ts';
import {
  compress,
  compressAsync,
  decompress,
  decompressAsync,
  decompressChunks,
  decompressChunksSync,
} from './compression.ts';

const compressing = CODEC_NAMES.filter((name) => name !== 'none');

function withCode(code: CompressionErrorCode): (error: unknown) => boolean {
  return (error) => error instanceof CompressionError && error.code === code;
}

/** Decompresses in chunks and concatenates the result. */
async function collectChunks(codec: CodecName, bytes: Uint8Array, maxSize?: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of decompressChunks(codec, bytes, maxSize)) chunks.push(chunk.slice());
  return new Uint8Array(Buffer.concat(chunks));
}

function collectChunksSync(codec: CodecName, bytes: Uint8Array, maxSize?: number): Uint8Array {
  const chunks = Array.from(decompressChunksSync(codec, bytes, maxSize)!, (chunk) => chunk.slice());
  return new Uint8Array(Buffer.concat(chunks));
}

/** Inputs from empty to several blocks, both compressible and incompressible. */
const content = fc.oneof(
  fc.uint8Array({ maxLength: 300 }),
  fc.tuple(fc.uint8Array({ minLength: 1, maxLength: 300 }), fc.nat(600)).map(([part, times]) => {
    const full = new Uint8Array(part.length * times);
    for (let at = 0; at < full.length; at += part.length) full.set(part, at);
    return full;
  }),
);

test('codec IDs match the batch attributes', () => {
  assert.deepEqual(CODEC_NAMES.map(codecId), [0, 1, 2, 3, 4]);
  assert.deepEqual([0, 1, 2, 3, 4, 5].map(codecName), [...CODEC_NAMES, undefined]);
  assert.throws(() => decompress(5, new Uint8Array(1)), withCode('UNSUPPORTED'));
});

test('throws RangeError for an invalid size limit', async () => {
  assert.throws(() => decompress('gzip', compress('gzip', new Uint8Array(1)), 0), RangeError);
  await assert.rejects(decompressAsync('zstd', new Uint8Array(1), Number.NaN), RangeError);
});

test('the none codec returns its input', async () => {
  const bytes = new Uint8Array(3);
  assert.equal(compress('none', bytes), bytes);
  assert.equal(decompress('none', bytes), bytes);
  assert.equal(await compressAsync('none', bytes), bytes);
  assert.equal(await decompressAsync(0, bytes), bytes);
});

for (const codec of compressing) {
  test(`${codec}: round-trips a subarray and enforces the exact limit`, () => {
    fc.assert(
      fc.property(content, (bytes) => {
        const padded = new Uint8Array(bytes.length + 7);
        padded.set(bytes, 3);
        const compressed = compress(codec, padded.subarray(3, 3 + bytes.length));
        assert.deepEqual(new Uint8Array(decompress(codec, compressed, Math.max(bytes.length, 1))), bytes);
        if (bytes.length < 2) return;
        assert.throws(() => decompress(codec, compressed, bytes.length - 1), withCode('TOO_LARGE'));
      }),
    );
  });

  test(`${codec}: the async functions give the same results`, async () => {
    const bytes = new TextEncoder().encode('Die Moldau fließt. '.repeat(10_000));
    const compressed = await compressAsync(codec, bytes);
    assert.deepEqual(new Uint8Array(decompress(codec, compressed)), bytes);
    assert.deepEqual(new Uint8Array(await decompressAsync(codecId(codec), compressed)), bytes);
    await assert.rejects(decompressAsync(codec, compressed, 100), withCode('TOO_LARGE'));
    await assert.rejects(decompressAsync(codec, compressed.subarray(0, -3)), withCode('CORRUPT'));
  });

  test(`${codec}: chunked decompression gives the same bytes and enforces the exact limit`, async () => {
    // Larger than any block or chunk, with matches that cross chunk boundaries.
    const line = fc.sample(fc.uint8Array({ minLength: 50_000, maxLength: 50_000 }), {
      numRuns: 1,
      seed: 1,
    })[0]!;
    const large = new Uint8Array(Buffer.concat(Array.from({ length: 200 }, () => line)));
    for (const bytes of [large, large.subarray(0, 300_000), large.subarray(0, 5)]) {
      const compressed = compress(codec, bytes);
      assert.ok(Buffer.from(await collectChunks(codec, compressed, bytes.length)).equals(bytes));
      await assert.rejects(collectChunks(codec, compressed, bytes.length - 1), withCode('TOO_LARGE'));
      assert.ok(Buffer.from(collectChunksSync(codec, compressed, bytes.length)).equals(bytes));
      assert.throws(() => collectChunksSync(codec, compressed, bytes.length - 1), withCode('TOO_LARGE'));
    }
  });

  test(`${codec}: chunked and one-shot decompression agree on mutated input`, () => {
    const mutations = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 2 });
    return fc.assert(
      fc.asyncProperty(content, mutations, async (bytes, mutations) => {
        const compressed = Uint8Array.from(compress(codec, bytes));
        for (const [position, byte] of mutations) compressed[position % compressed.length] = byte;
        let full: Uint8Array | undefined;
        try {
          full = new Uint8Array(decompress(codec, compressed));
        } catch (error) {
          assert.ok(error instanceof CompressionError);
        }
        if (full === undefined) await assert.rejects(collectChunks(codec, compressed), CompressionError);
        else assert.deepEqual(await collectChunks(codec, compressed), full);
        if (full === undefined) assert.throws(() => collectChunksSync(codec, compressed), CompressionError);
        else assert.deepEqual(collectChunksSync(codec, compressed), full);
      }),
      { numRuns: 200 },
    );
  });

  test(`${codec}: the result does not retain an oversized buffer`, () => {
    for (const size of [100, 5000, 100_000]) {
      const result = decompress(
        codec,
        compress(
          codec,
          new Uint8Array(size).map((_, index) => index % 251),
        ),
      );
      assert.ok(
        result.buffer.byteLength <= Math.max(size * 2, 70_000),
        `${size}: ${result.buffer.byteLength}`,
      );
    }
  });

  test(`${codec}: reports truncated input and trailing bytes as corrupt`, () => {
    const compressed = compress(codec, new TextEncoder().encode('Die Moldau fließt. '.repeat(20)));
    for (let size = 0; size < compressed.length; size++) {
      // Xerial snappy cannot detect truncation at a block boundary. The record count check catches it.
      if (codec === 'snappy' && size === 16) continue;
      assert.throws(() => decompress(codec, compressed.subarray(0, size)), withCode('CORRUPT'), `${size}`);
    }
    assert.throws(
      () => decompress(codec, Buffer.concat([compressed, new Uint8Array([1, 2, 3])])),
      withCode('CORRUPT'),
    );
  });

  test(`${codec}: random or mutated input stays within the limit or throws CompressionError`, () => {
    const limit = 200_000;
    const check = (bytes: Uint8Array) => {
      try {
        assert.ok(decompress(codec, bytes, limit).length <= limit);
      } catch (error) {
        assert.ok(error instanceof CompressionError, String(error));
      }
    };
    fc.assert(fc.property(fc.uint8Array({ maxLength: 100 }), check));
    const mutations = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 4 });
    fc.assert(
      fc.property(content, mutations, (bytes, mutations) => {
        const compressed = Uint8Array.from(compress(codec, bytes));
        for (const [position, byte] of mutations) compressed[position % compressed.length] = byte;
        check(compressed);
      }),
      { numRuns: 500 },
    );
  });
}

test('applies the compression level', () => {
  const bytes = new TextEncoder().encode(
    Array.from({ length: 5000 }, (_, index) => `${index * index} `).join(''),
  );
  for (const [codec, low, high] of [
    ['gzip', 1, 9],
    ['zstd', -100, 19],
  ] as const) {
    const [larger, smaller] = [compress(codec, bytes, low), compress(codec, bytes, high)];
    assert.ok(larger.length > smaller.length, codec);
    assert.deepEqual(new Uint8Array(decompress(codec, larger)), bytes);
    assert.deepEqual(new Uint8Array(decompress(codec, smaller)), bytes);
  }
});

test('rejects a decompression bomb', () => {
  const zeros = new Uint8Array(8 * 1024 * 1024);
  for (const codec of compressing) {
    const bomb = compress(codec, zeros);
    assert.throws(() => decompress(codec, bomb, 1024 * 1024), withCode('TOO_LARGE'), codec);
  }
});

test('snappy: declines synchronous steps for a large block, or for very many blocks', () => {
  const declaresThreeMb = Buffer.concat([Buffer.from([0x80, 0x80, 0xc0, 0x01]), Buffer.alloc(200_000)]);
  const emptyBlocks = Buffer.alloc(5 * 5000, Buffer.from([0, 0, 0, 1, 0]));
  for (const bytes of [declaresThreeMb, Buffer.concat([compress('snappy', new Uint8Array(0)), emptyBlocks])])
    assert.equal(decompressChunksSync('snappy', bytes), undefined);
});

test('the browser build has no codecs', () => {
  assert.deepEqual(Object.keys(browserCodecs satisfies Partial<Record<CodecName, unknown>>), []);
});
