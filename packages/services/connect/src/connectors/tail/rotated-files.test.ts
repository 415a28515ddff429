// Tests the rotations that depend on the times and the compression of real files.
import assert from 'node:assert/strict';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { gzipSync } from 'node:zlib';
import { createLogger } from '@moldau/client/logger';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import type { SourceOffset, SourcePartition } from '../../api/source-api.ts';
import { type LogFile, nodeLogFiles, resolvePattern } from './log-files.ts';
import { type FollowerOptions, LogFollower } from './log-follower.ts';

function setUp(t: TestContext, pattern = 'access.log') {
  const scratch = fs.mkdtempDisposableSync(join(tmpdir(), 'moldau tail '));
  const at = (name: string): string => join(scratch.path, name);
  const files = nodeLogFiles({ roots: undefined, allowedPaths: undefined });
  const opened: LogFile[] = [];
  t.after(() => Promise.all(opened.map((file) => file.close())).then(() => scratch.remove()));
  const lines: string[] = [];
  const offsets = new Map<unknown, SourceOffset | null>();
  let [nowMs, seconds] = [0, 1_000_000];
  const setOffset = ({ filename }: SourcePartition, next: SourceOffset | null): void =>
    void offsets.set(filename, next);
  const options: FollowerOptions = {
    reader: {
      files: {
        ...files,
        async open(path) {
          const file = await files.open(path);
          if (file !== undefined) opened.push(file);
          return file;
        },
      },
      now: () => nowMs,
      buffer: new Uint8Array(4096),
      async store(path, bytes, state) {
        lines.push(...Buffer.from(bytes).toString().trimEnd().split('\n'));
        setOffset({ filename: path }, { ...state });
        return true;
      },
      rejectLongLine: () => assert.fail(),
      logger: createLogger((_level, _fields, message) => lines.push(message)),
    },
    transactions: {
      get: ({ filename }) => offsets.get(filename) ?? undefined,
      run: async (body) => body({ setOffset, flush: async () => [], send: () => assert.fail() }),
    },
    patterns: [resolvePattern(at(pattern))],
    fromEnd: false,
  };
  let follower = new LogFollower(options);
  return {
    restart: () => void (follower = new LogFollower(options)),
    write: (text: string, name = 'access.log') => {
      fs.appendFileSync(at(name), text && `${text}\n`);
      fs.utimesSync(at(name), seconds, ++seconds);
    },
    /** As gzip does, it keeps the file's time. */
    rotate: (name: string, from = 'access.log') => {
      fs.mkdirSync(dirname(at(name)), { recursive: true });
      const { mtime } = fs.statSync(at(from));
      if (!name.endsWith('.gz')) return fs.renameSync(at(from), at(name));
      fs.writeFileSync(at(name), gzipSync(fs.readFileSync(at(from))));
      fs.utimesSync(at(name), mtime, mtime);
      fs.rmSync(at(from));
    },
    /** Polls until the rotated files are finished, and returns the new lines. */
    read: async () => {
      for (let round = 0; round < 3; round++, nowMs += 60_000) while (await follower.poll());
      return lines.splice(0);
    },
  };
}

for (const names of [
  ['access.log.3.gz', 'access.log.2.gz', 'access.log.1'],
  ['access-2027-01-01.log.gz', 'access-2027-01-02.log', 'access-2027-01-03.log'],
  ['old/access.log-1', 'old/access.log-2.gz', 'old/access.log-3'],
])
  void test(
    `reads each line once after three rotations to ${names[0]} during a stop`,
    POSIX_ONLY,
    async (t) => {
      const { write, rotate, restart, read } = setUp(t);
      write('before the first start', 'access.log.9');
      write('one');
      assert.deepEqual(await read(), ['one']);
      for (const [index, name] of names.entries()) {
        write(`in file ${index}`);
        rotate(name);
      }
      write('last');
      for (const name of ['access-2.log', 'access.log.bak']) write('of another file', name);
      restart();
      assert.deepEqual(await read(), ['in file 0', 'in file 1', 'in file 2', 'last']);
      restart();
      assert.deepEqual(await read(), []);
    },
  );

void test('continues in the middle of a large compressed file', POSIX_ONLY, async (t) => {
  const { write, rotate, restart, read } = setUp(t);
  const lines = Array.from({ length: 12_000 }, (_, n) => `line ${n}`);
  write(lines.slice(0, 5000).join('\n'));
  await read();
  write(lines.slice(5000).join('\n'));
  rotate('access.log.1.gz');
  restart();
  assert.deepEqual(await read(), lines.slice(5000));
});

void test('does not repeat a compressed file that the pattern has matched before', POSIX_ONLY, async (t) => {
  const { write, rotate, restart, read } = setUp(t, '*.log');
  write('one');
  await read();
  rotate('access-2027-01-01.log');
  write('two');
  assert.deepEqual(await read(), ['two']);
  write('late', 'access-2027-01-01.log');
  assert.deepEqual(await read(), ['late']);
  rotate('access-2027-01-01.log.gz', 'access-2027-01-01.log');
  assert.deepEqual(await read(), []);
  restart();
  assert.deepEqual(await read(), []);
});

for (const restarts of [false, true])
  void test(`follows a log that was empty at its rotation (restart: ${restarts})`, POSIX_ONLY, async (t) => {
    const { write, rotate, restart, read } = setUp(t);
    write('');
    await read();
    rotate('access.log.1');
    write('one');
    if (restarts) restart();
    assert.deepEqual(await read(), ['one']);
    rotate('access.log.2');
    write('');
    write('late', 'access.log.2');
    assert.deepEqual(await read(), ['late']);
    rotate('access.log.2.gz', 'access.log.2');
    write('two');
    rotate('access.log.3');
    write('three');
    if (restarts) restart();
    assert.deepEqual(await read(), ['two', 'three']);
  });
