import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Output } from './output.ts';
import { detectTerminal } from './terminal.ts';

/** A fake stream that records writes and can signal backpressure. */
class FakeStream {
  readonly written: Buffer[] = [];
  writable = true;
  #drained: (() => void) | undefined;

  write(data: string | Uint8Array): boolean {
    this.written.push(Buffer.from(data as Uint8Array));
    return this.writable;
  }

  once(_: 'drain', listener: () => void): void {
    this.#drained = listener;
  }

  drain(): void {
    this.writable = true;
    this.#drained?.();
  }
}

function createOutput(stream: FakeStream): Output {
  const terminal = detectTerminal({ stdout: {}, stderr: {}, stdin: {}, environment: {} }, false);
  return new Output(stream, terminal, 'table');
}

test('writes text and bytes of any size in order, in few writes', async () => {
  const stream = new FakeStream();
  const output = createOutput(stream);
  const chunks = [
    'ä\n',
    Buffer.from([0xff, 0]),
    'x'.repeat(30_000),
    'ü'.repeat(50_000),
    Buffer.alloc(70_000),
    'end',
  ];
  for (const chunk of [...chunks, ...chunks]) void output.write(chunk);
  await output.flush();
  const expected = Buffer.concat(chunks.map((chunk) => Buffer.from(chunk as Uint8Array)));
  assert.ok(Buffer.concat(stream.written).equals(Buffer.concat([expected, expected])));
  assert.ok(stream.written.length < 12);
});

test('blocks the writer until a slow stream drains', async () => {
  const stream = new FakeStream();
  const output = createOutput(stream);
  stream.writable = false;
  assert.equal(output.write('a'), undefined, 'buffered, not written');
  let resolved = false;
  const flushed = output.flush().then(() => (resolved = true));
  assert.notEqual(output.write('b'), undefined);
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(resolved, false);
  stream.drain();
  await flushed;
});
