import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Output } from './output.ts';
import { terminalOf } from './terminal.ts';

/** A fake stream that records writes and can signal backpressure. */
class Reader {
  readonly written: Buffer[] = [];
  hasRoom = true;
  #drained: (() => void) | undefined;

  write(data: string | Uint8Array): boolean {
    this.written.push(Buffer.from(data as Uint8Array));
    return this.hasRoom;
  }

  once(_: 'drain', listener: () => void): void {
    this.#drained = listener;
  }

  drain(): void {
    this.hasRoom = true;
    this.#drained?.();
  }
}

function outputTo(reader: Reader): Output {
  const terminal = terminalOf({ stdout: {}, stderr: {}, stdin: {}, environment: {} }, false);
  return new Output(reader, terminal, 'table');
}

test('writes text and bytes of any size in order, in few writes', async () => {
  const reader = new Reader();
  const output = outputTo(reader);
  const pieces = [
    'ä\n',
    Buffer.from([0xff, 0]),
    'x'.repeat(30_000),
    'ü'.repeat(50_000),
    Buffer.alloc(70_000),
    'end',
  ];
  for (const piece of [...pieces, ...pieces]) void output.write(piece);
  await output.flush();
  const expected = Buffer.concat(pieces.map((piece) => Buffer.from(piece as Uint8Array)));
  assert.ok(Buffer.concat(reader.written).equals(Buffer.concat([expected, expected])));
  assert.ok(reader.written.length < 12);
});

test('blocks the writer until a slow stream drains', async () => {
  const reader = new Reader();
  const output = outputTo(reader);
  reader.hasRoom = false;
  assert.equal(output.write('a'), undefined, 'buffered, not written');
  let free = false;
  const flushed = output.flush().then(() => (free = true));
  assert.notEqual(output.write('b'), undefined);
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(free, false);
  reader.drain();
  await flushed;
});
