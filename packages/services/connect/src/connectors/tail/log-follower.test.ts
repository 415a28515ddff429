// Tests every kind of log rotation on a simulated disk, with and without a restart during the rotation.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createLogger, formatLogEvent } from '@moldau/client/logger';
import { SimulatedClock, SimulatedDisk } from '@moldau/runtime/simulated';
import { RetriableError } from '../../api/connector.ts';
import type { SourceOffset, SourceTransactions } from '../../api/source-api.ts';
import { LogFollower, type LogState } from './log-follower.ts';

const LOG = '/logs/access.log';

/** A simulated machine with log files and a follower that can be restarted. */
class LogFixture {
  readonly disk = new SimulatedDisk();
  readonly clock = new SimulatedClock();
  readonly stored = new Map<string, SourceOffset>();
  readonly logged: string[] = [];
  readonly patterns: readonly string[];
  lines: string[] = [];
  /** If true, storing lines fails. */
  down = false;
  /** Opening this path fails. */
  unreadable: string | undefined;
  #follower: LogFollower;

  constructor(patterns: readonly string[] = [LOG]) {
    this.patterns = patterns;
    this.#follower = this.#start(false);
  }

  #start(fromEnd: boolean): LogFollower {
    const setOffset = (partition: object, offset: SourceOffset | null): void => {
      if (offset === null) this.stored.delete(JSON.stringify(partition));
      else this.stored.set(JSON.stringify(partition), offset);
    };
    const transactions: Pick<SourceTransactions, 'get' | 'run'> = {
      get: (partition) => this.stored.get(JSON.stringify(partition)),
      run: async (body) =>
        body({ setOffset, flush: async () => [], send: () => assert.fail('only `store` sends lines') }),
    };
    const { disk } = this;
    const reader = {
      files: {
        list: (path: string) => disk.list(path),
        exists: (path: string) => disk.exists(path.replace(/\/$/, '')),
        realPath: (path: string) => Promise.resolve(path),
        open: async (path: string) => {
          if (path === this.unreadable) throw new Error('permission denied');
          if (!(await disk.exists(path))) return undefined;
          return Object.assign(await disk.open(path, { mode: 'read' }), { modifiedMs: 0 });
        },
      },
      now: () => this.clock.monotonic(),
      buffer: new Uint8Array(64),
      store: (filename: string, bytes: Uint8Array, state: LogState) => {
        if (this.down) return Promise.reject(new RetriableError('no broker'));
        this.lines.push(...Buffer.from(bytes).toString().trimEnd().split('\n'));
        setOffset({ filename }, { ...state });
        return Promise.resolve(true);
      },
      rejectLongLine: (path: string) => void this.logged.push(`long line in ${path}`),
      logger: createLogger((level, fields, message) =>
        this.logged.push(`${level} ${formatLogEvent(fields, message)}`),
      ),
    };
    return new LogFollower({ reader, transactions, patterns: this.patterns, fromEnd });
  }

  /** Replaces the follower, as a process restart would. */
  restart(fromEnd = false): void {
    this.#follower = this.#start(fromEnd);
  }

  async write(path: string, ...lines: readonly string[]): Promise<void> {
    await this.writeText(path, lines.map((line) => `${line}\n`).join(''));
  }

  async writeText(path: string, text: string): Promise<void> {
    await this.disk.makeDirectory('/logs');
    const file = await this.disk.open(path, { mode: 'create' });
    await file.write([Buffer.from(text)], await file.size());
    await file.close();
  }

  async truncate(path: string): Promise<void> {
    const file = await this.disk.open(path, { mode: 'write' });
    await file.truncate(0);
    await file.close();
  }

  async copy(from: string, to: string): Promise<void> {
    const file = await this.disk.open(from, { mode: 'read' });
    const content = new Uint8Array(await file.size());
    await file.read(content, 0);
    await file.close();
    await this.writeText(to, Buffer.from(content).toString());
  }

  /** Polls until no data is left, and returns the new lines. */
  async pollAll(): Promise<readonly string[]> {
    while (await this.#follower.poll());
    await this.#follower.poll();
    return this.lines.splice(0);
  }
}

void test('sends only complete lines, and resumes a partial line after a restart', async () => {
  const fixture = new LogFixture();
  assert.deepEqual(await fixture.pollAll(), []);
  await fixture.write(LOG, 'one', 'two');
  await fixture.writeText(LOG, 'thr');
  assert.deepEqual(await fixture.pollAll(), ['one', 'two']);
  fixture.restart();
  await fixture.writeText(LOG, 'ee\nfour\n');
  assert.deepEqual(await fixture.pollAll(), ['three', 'four']);
});

void test('rejects a line longer than the buffer once, and never sends a fragment of it', async () => {
  const fixture = new LogFixture();
  await fixture.writeText(LOG, `one\n${'x'.repeat(150)}`);
  assert.deepEqual(await fixture.pollAll(), ['one']);
  fixture.restart();
  await fixture.write(LOG, 'the end of the long line', 'two');
  assert.deepEqual(await fixture.pollAll(), ['two']);
  assert.deepEqual(fixture.logged, [`long line in ${LOG}`]);
});

for (const restarted of [false, true]) {
  const when = restarted ? 'while the follower is stopped' : 'while the follower is running';

  void test(`reads the rest of the old file and all of the new file after a rename ${when}`, async () => {
    const fixture = new LogFixture();
    await fixture.write(LOG, 'one');
    assert.deepEqual(await fixture.pollAll(), ['one']);
    await fixture.write(LOG, 'two');
    await fixture.disk.rename(LOG, `${LOG}.1`);
    await fixture.write(LOG, 'four of the new file');
    if (restarted) fixture.restart();
    // The application has not reopened its log yet.
    await fixture.write(`${LOG}.1`, 'three');
    assert.deepEqual(await fixture.pollAll(), ['two', 'three', 'four of the new file']);
    await fixture.write(`${LOG}.1`, 'late');
    assert.deepEqual(await fixture.pollAll(), ['late']);
  });

  void test(`reads the rest from the copy after copy-and-truncate ${when}`, async () => {
    const fixture = new LogFixture();
    await fixture.write(LOG, 'one');
    assert.deepEqual(await fixture.pollAll(), ['one']);
    await fixture.write(LOG, 'two');
    await fixture.copy(LOG, `${LOG}.1`);
    await fixture.truncate(LOG);
    await fixture.write(LOG, 'three, which makes the new file longer than the old one');
    if (restarted) fixture.restart();
    assert.deepEqual(await fixture.pollAll(), [
      'two',
      'three, which makes the new file longer than the old one',
    ]);
  });

  void test(`sends each line once if the pattern also matches rotated files and they are renumbered ${when}`, async () => {
    const fixture = new LogFixture([`${LOG}*`]);
    await fixture.write(`${LOG}.1`, 'zero');
    await fixture.write(LOG, 'one');
    assert.deepEqual(await fixture.pollAll(), ['one', 'zero']);
    await fixture.write(LOG, 'two');
    await fixture.disk.rename(`${LOG}.1`, `${LOG}.2`);
    await fixture.disk.rename(LOG, `${LOG}.1`);
    await fixture.write(LOG, 'three');
    if (restarted) fixture.restart();
    assert.deepEqual([...(await fixture.pollAll())].sort(), ['three', 'two']);
  });
}

void test('stops tracking an idle rotated file, and sends its unterminated last line', async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'one');
  await fixture.pollAll();
  await fixture.writeText(LOG, 'killed while wri');
  await fixture.disk.rename(LOG, `${LOG}.1`);
  assert.deepEqual(await fixture.pollAll(), []);
  assert.equal(fixture.stored.size, 1);
  fixture.clock.advance(60_000);
  assert.deepEqual(await fixture.pollAll(), ['killed while wri']);
  fixture.clock.advance(60_000);
  await fixture.pollAll();
  assert.equal(fixture.stored.size, 0);
});

void test('logs a warning if the old file was deleted before it was fully read', async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'one');
  await fixture.pollAll();
  fixture.restart();
  await fixture.disk.remove(LOG);
  await fixture.write(LOG, 'another file');
  assert.deepEqual(await fixture.pollAll(), ['another file']);
  assert.match(
    fixture.logged.join(),
    /warn rotated file not found.*were not read \(path=\S*access.log position=4\)/,
  );
});

void test("resumes from an offset stored by Kafka Connect's file source", async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'one', 'two');
  fixture.stored.set(JSON.stringify({ filename: LOG }), { position: 4 });
  assert.deepEqual(await fixture.pollAll(), ['two']);
});

void test('retries lines that could not be stored', async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'one');
  fixture.down = true;
  await assert.rejects(fixture.pollAll(), RetriableError);
  fixture.down = false;
  fixture.restart();
  assert.deepEqual(await fixture.pollAll(), ['one']);
});

void test('starts existing files at the end if configured, and later files at the beginning', async () => {
  const fixture = new LogFixture(['/logs/*.log']);
  await fixture.write(LOG, 'old');
  fixture.restart(true);
  assert.deepEqual(await fixture.pollAll(), []);
  await fixture.write(LOG, 'new');
  await fixture.write('/logs/b.log', 'first');
  assert.deepEqual(await fixture.pollAll(), ['new', 'first']);
});

void test('sends no fragment of the line that is being written when it starts at the end', async () => {
  const fixture = new LogFixture();
  await fixture.writeText(LOG, 'old\nhal');
  fixture.restart(true);
  await fixture.pollAll();
  await fixture.write(LOG, 'f', 'new');
  assert.deepEqual(await fixture.pollAll(), ['new']);
});

void test('skips nothing after a restart with start.at=end, even if the log was rotated meanwhile', async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'old');
  fixture.restart(true);
  await fixture.pollAll();
  await fixture.write(LOG, 'one');
  await fixture.disk.rename(LOG, `${LOG}.1`);
  await fixture.write(LOG, 'two');
  fixture.restart(true);
  assert.deepEqual(await fixture.pollAll(), ['one', 'two']);
});

void test('keeps following a rotated file for 30 seconds after its last line', async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'one');
  await fixture.pollAll();
  await fixture.disk.rename(LOG, `${LOG}.1`);
  await fixture.pollAll();
  for (const line of ['two', 'three']) {
    fixture.clock.advance(29_999);
    await fixture.pollAll();
    await fixture.write(`${LOG}.1`, line);
    assert.deepEqual(await fixture.pollAll(), [line]);
  }
});

void test('keeps following a log that was quiet for long before its rotation', async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'one');
  await fixture.pollAll();
  fixture.clock.advance(60_000);
  await fixture.disk.rename(LOG, `${LOG}.1`);
  await fixture.pollAll();
  await fixture.write(`${LOG}.1`, 'late');
  assert.deepEqual(await fixture.pollAll(), ['late']);
});

void test('reads a new file from its beginning after a rotation, also with start.at=end', async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'old');
  fixture.restart(true);
  await fixture.pollAll();
  await fixture.disk.rename(LOG, `${LOG}.1`);
  await fixture.write(LOG, 'new');
  assert.deepEqual(await fixture.pollAll(), ['new']);
});

void test('does not take the file of another log for a rotated copy, although it starts alike', async () => {
  const fixture = new LogFixture();
  await fixture.write(LOG, 'header');
  await fixture.pollAll();
  await fixture.write('/logs/audit.log', 'header', 'private');
  await fixture.truncate(LOG);
  assert.deepEqual(await fixture.pollAll(), []);
});

void test('logs an unreadable file once, follows the others, and reads it when it can', async () => {
  const fixture = new LogFixture(['/logs/*.log']);
  await fixture.write(LOG, 'one');
  await fixture.write('/logs/b.log', 'other');
  fixture.unreadable = LOG;
  assert.deepEqual([await fixture.pollAll(), fixture.logged.length], [['other'], 1]);
  fixture.unreadable = undefined;
  assert.deepEqual(await fixture.pollAll(), ['one']);
});
