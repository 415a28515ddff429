// Covers what the conformance suite cannot trigger: short and interrupted system calls.

import assert from 'node:assert/strict';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';

import { POSIX_ONLY } from '../../test-support/posix-only.ts';
import { DiskError } from '../disk.ts';
import { MAX_BUFFERS_PER_WRITE, MIN_PART_BYTES, NodeFile, splitIntoParts, type Writev } from './node-file.ts';

let directory = '';
before(() => {
  directory = fs.mkdtempSync(join(tmpdir(), 'moldau-file-'));
});
after(() => fs.rmSync(directory, { recursive: true, force: true }));

/** Runs `work` on a file that uses `writev`, and returns the resulting content. */
async function contentAfter(writev: Writev, work: (file: NodeFile) => Promise<void>): Promise<string> {
  const path = join(directory, 'file');
  const file = new NodeFile(path, fs.openSync(path, 'w+'), 'write', writev);
  try {
    await work(file);
  } finally {
    await file.close();
  }
  return fs.readFileSync(path, 'latin1');
}

/** Returns a writev that writes at most `limit` bytes per call. */
function shortWrites(limit: number): Writev {
  return (fd, buffers, position, done) => {
    const bytes = Buffer.concat(buffers).subarray(0, limit);
    fs.write(fd, bytes, 0, bytes.length, position, (error, written) => done(error, written));
  };
}

describe('a short write', () => {
  const buffers = ['ab', '', 'cdefg', 'h', 'ijkl'].map((text) => Buffer.from(text));

  for (const limit of [1, 2, 3, 5, 8, 11, 100]) {
    it(`continues until complete when writev accepts ${limit} bytes per call`, async () => {
      const content = await contentAfter(shortWrites(limit), async (file) => {
        await file.write(buffers, 0);
        await file.writeDurably(buffers, 12);
      });
      assert.equal(content, 'abcdefghijklabcdefghijkl');
    });
  }

  it('is retried after EINTR and EAGAIN', async () => {
    const errors = ['EINTR', 'EAGAIN'];
    const content = await contentAfter(
      (fd, chunks, position, done) => {
        const code = errors.pop();
        if (code === undefined) {
          fs.writev(fd, chunks, position, done);
        } else {
          done(Object.assign(new Error(code), { code }), 0);
        }
      },
      (file) => file.write([Buffer.from('abc')], 0),
    );
    assert.equal(content, 'abc');
  });

  it('fails instead of looping when writev writes 0 bytes', () =>
    assert.rejects(
      contentAfter(
        (_fd, _buffers, _position, done) => done(null, 0),
        (file) => file.write([Buffer.from('abc')], 0),
      ),
      (error) => error instanceof DiskError && error.code === 'IO',
    ));
});

it('passes at most IOV_MAX buffers to each writev call', async () => {
  const counts: number[] = [];
  const content = await contentAfter(
    (fd, chunks, position, done) => {
      counts.push(chunks.length);
      fs.writev(fd, chunks, position, done);
    },
    (file) => file.write(new Array<Buffer>(2 * MAX_BUFFERS_PER_WRITE + 1).fill(Buffer.from('x')), 0),
  );
  assert.deepEqual(counts, [MAX_BUFFERS_PER_WRITE, MAX_BUFFERS_PER_WRITE, 1]);
  assert.equal(content.length, 2 * MAX_BUFFERS_PER_WRITE + 1);
});

it('restores the file size when allocate runs out of space', async () => {
  let calls = 0;
  const content = await contentAfter(
    (fd, chunks, position, done) => {
      calls += 1;
      if (calls === 3) {
        done(Object.assign(new Error('full'), { code: 'ENOSPC' }), 0);
      } else {
        fs.writev(fd, chunks, position, done);
      }
    },
    async (file) => {
      await file.write([Buffer.from('abc')], 0);
      await assert.rejects(
        file.allocate(10 << 20),
        (error) => error instanceof DiskError && error.code === 'NO_SPACE',
      );
    },
  );
  assert.equal(content, 'abc');
});

it('reserves real blocks', POSIX_ONLY, async () => {
  const path = join(directory, 'allocated');
  const file = new NodeFile(path, fs.openSync(path, 'w+'), 'write');
  await file.allocate(3 << 20);
  await file.close();
  assert.ok(fs.statSync(path).blocks * 512 >= 3 << 20);
});

it(
  'writes durably with one writev on an O_DSYNC descriptor',
  { skip: process.platform !== 'linux' },
  async () => {
    const flags: number[] = [];
    await contentAfter(
      (fd, chunks, position, done) => {
        const [, octal] = /flags:\s*(\d+)/.exec(fs.readFileSync(`/proc/self/fdinfo/${fd}`, 'utf8'))!;
        flags.push(Number.parseInt(octal!, 8) & fs.constants.O_DSYNC);
        fs.writev(fd, chunks, position, done);
      },
      async (file) => {
        await file.write([Buffer.from('a')], 0);
        await file.writeDurably([Buffer.from('b'), Buffer.from('c')], 1);
      },
    );
    assert.deepEqual(flags, [0, fs.constants.O_DSYNC]);
  },
);

it('keeps the descriptor open until in-flight calls complete', async () => {
  const content = await contentAfter(
    (fd, chunks, position, done) => {
      setImmediate(() => setImmediate(() => fs.writev(fd, chunks, position, done)));
    },
    async (file) => {
      const write = file.write([Buffer.from('late')], 0);
      await file.close();
      await write;
    },
  );
  assert.equal(content, 'late');
});

it('splits a large durable write into consecutive parts and does not split a small one', () => {
  const MB = 1 << 20;
  for (const sizes of [
    [10],
    [MB / 2, MB / 2],
    [MB, MB, MB],
    [5 * MB, 10, 10],
    [10, 10, 5 * MB],
    Array(200).fill(40_000),
    [MB, 0, MB, 0],
  ]) {
    const buffers = sizes.map((size: number) => new Uint8Array(size));
    const parts = splitIntoParts(buffers, 100);
    let at = 100;
    for (const part of parts) {
      assert.equal(part.position, at);
      assert.ok(part.buffers.length > 0);
      for (const buffer of part.buffers) at += buffer.length;
    }
    assert.deepEqual(
      parts.flatMap((part) => part.buffers),
      buffers,
    );
    assert.ok(parts.length <= 3);
    if (at - 100 < 2 * MIN_PART_BYTES) assert.equal(parts.length, 1);
  }
  assert.equal(
    splitIntoParts(
      Array.from({ length: 8 }, () => new Uint8Array(MB)),
      0,
    ).length,
    3,
  );
});

it('reports a failed part only after all parts have finished', async () => {
  const path = join(directory, 'parts');
  let inFlight = 0;
  const writev: Writev = (fd, chunks, position, done) => {
    inFlight += 1;
    if (position === 0) {
      inFlight -= 1;
      done(Object.assign(new Error('no'), { code: 'ENOSPC' }), 0);
      return;
    }
    fs.writev(fd, chunks, position, (error, written) => {
      inFlight -= 1;
      done(error, written);
    });
  };
  const file = new NodeFile(path, fs.openSync(path, 'w+'), 'write', writev);
  const buffers = Array.from({ length: 4 }, () => new Uint8Array(MIN_PART_BYTES));
  await assert.rejects(file.writeDurably(buffers, 0), (error: DiskError) => error.code === 'NO_SPACE');
  assert.equal(inFlight, 0);
  await file.close();
});
