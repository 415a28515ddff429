// Tests every kind of log rotation on a simulated disk, with and without a restart during the rotation.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { SimulatedDisk } from '@moldau/runtime/simulated/simulated-disk.ts';
import type { SourceOffsets, SourcePlace } from '../../source/source-offsets.ts';
import { LogFollower } from './log-follower.ts';

const LOG = '/logs/access.log';

/** A simulated machine with log files and a follower that can be restarted. */
class LogWorld {
  readonly disk = new SimulatedDisk();
  readonly clock = new SimulatedClock();
  readonly stored = new Map<string, SourcePlace>();
  readonly told: string[] = [];
  readonly patterns: readonly string[];
  lines: string[] = [];
  /** If true, storing lines fails. */
  down = false;
  #follower: LogFollower;

  constructor(patterns: readonly string[] = [LOG]) {
    this.patterns = patterns;
    this.#follower = this.#start(false);
  }

  #start(fromEnd: boolean): LogFollower {
    const offsets: SourceOffsets = {
      get: (of) => this.stored.get(JSON.stringify(of)),
      set: (of, offset) => {
        if (offset === null) this.stored.delete(JSON.stringify(of));
        else this.stored.set(JSON.stringify(of), offset);
        return Promise.resolve();
      },
    };
    const { disk } = this;
    const reader = {
      files: {
        list: (path: string) => disk.list(path),
        exists: (path: string) => disk.exists(path.replace(/\/$/, '')),
        realPath: (path: string) => Promise.resolve(path),
        open: async (path: string) =>
          (await disk.exists(path)) ? disk.open(path, { mode: 'read' }) : undefined,
      },
      now: () => this.clock.monotonic(),
      buffer: new Uint8Array(64),
      store: (_path: string, bytes: Uint8Array) => {
        if (this.down) return Promise.reject(new Error('no broker'));
        this.lines.push(...Buffer.from(bytes).toString().trimEnd().split('\n'));
        return Promise.resolve();
      },
      rejectLongLine: (path: string) => void this.told.push(`long line in ${path}`),
      log: (message: string) => void this.told.push(message),
    };
    return new LogFollower({ reader, offsets, patterns: this.patterns, fromEnd });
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
  async look(): Promise<readonly string[]> {
    while (await this.#follower.poll());
    await this.#follower.poll();
    return this.lines.splice(0);
  }
}

void test('sends only complete lines, and resumes a partial line after a restart', async () => {
  const world = new LogWorld();
  assert.deepEqual(await world.look(), []);
  await world.write(LOG, 'one', 'two');
  await world.writeText(LOG, 'thr');
  assert.deepEqual(await world.look(), ['one', 'two']);
  world.restart();
  await world.writeText(LOG, 'ee\nfour\n');
  assert.deepEqual(await world.look(), ['three', 'four']);
});

void test('rejects a line longer than the buffer once, and never sends a fragment of it', async () => {
  const world = new LogWorld();
  await world.writeText(LOG, `one\n${'x'.repeat(150)}`);
  assert.deepEqual(await world.look(), ['one']);
  world.restart();
  await world.write(LOG, 'the end of the long line', 'two');
  assert.deepEqual(await world.look(), ['two']);
  assert.deepEqual(world.told, [`long line in ${LOG}`]);
});

for (const restarted of [false, true]) {
  const when = restarted ? 'while the follower is stopped' : 'while the follower is running';

  void test(`reads the rest of the old file and all of the new file after a rename ${when}`, async () => {
    const world = new LogWorld();
    await world.write(LOG, 'one');
    assert.deepEqual(await world.look(), ['one']);
    await world.write(LOG, 'two');
    await world.disk.rename(LOG, `${LOG}.1`);
    await world.write(LOG, 'four of the new file');
    if (restarted) world.restart();
    // The application has not reopened its log yet.
    await world.write(`${LOG}.1`, 'three');
    assert.deepEqual(await world.look(), ['two', 'three', 'four of the new file']);
    await world.write(`${LOG}.1`, 'late');
    assert.deepEqual(await world.look(), ['late']);
  });

  void test(`reads the rest from the copy after copy-and-truncate ${when}`, async () => {
    const world = new LogWorld();
    await world.write(LOG, 'one');
    assert.deepEqual(await world.look(), ['one']);
    await world.write(LOG, 'two');
    await world.copy(LOG, `${LOG}.1`);
    await world.truncate(LOG);
    await world.write(LOG, 'three, which makes the new file longer than the old one');
    if (restarted) world.restart();
    assert.deepEqual(await world.look(), ['two', 'three, which makes the new file longer than the old one']);
  });

  void test(`sends each line once if the pattern also matches rotated files and they are renumbered ${when}`, async () => {
    const world = new LogWorld([`${LOG}*`]);
    await world.write(`${LOG}.1`, 'zero');
    await world.write(LOG, 'one');
    assert.deepEqual(await world.look(), ['one', 'zero']);
    await world.write(LOG, 'two');
    await world.disk.rename(`${LOG}.1`, `${LOG}.2`);
    await world.disk.rename(LOG, `${LOG}.1`);
    await world.write(LOG, 'three');
    if (restarted) world.restart();
    assert.deepEqual([...(await world.look())].sort(), ['three', 'two']);
  });
}

void test('stops tracking an idle rotated file, and sends its unterminated last line', async () => {
  const world = new LogWorld();
  await world.write(LOG, 'one');
  await world.look();
  await world.writeText(LOG, 'killed while wri');
  await world.disk.rename(LOG, `${LOG}.1`);
  assert.deepEqual(await world.look(), []);
  assert.equal(world.stored.size, 1);
  world.clock.advance(60_000);
  assert.deepEqual(await world.look(), ['killed while wri']);
  world.clock.advance(60_000);
  await world.look();
  assert.equal(world.stored.size, 0);
});

void test('logs a message if the old file was deleted before it was fully read', async () => {
  const world = new LogWorld();
  await world.write(LOG, 'one');
  await world.look();
  world.restart();
  await world.disk.remove(LOG);
  await world.write(LOG, 'another file');
  assert.deepEqual(await world.look(), ['another file']);
  assert.match(world.told.join(), /access.log was replaced.*after byte 4 were not read/);
});

void test('resumes from an offset stored by Kafka Connect\'s file source', async () => {
  const world = new LogWorld();
  await world.write(LOG, 'one', 'two');
  world.stored.set(JSON.stringify({ filename: LOG }), { position: 4 });
  assert.deepEqual(await world.look(), ['two']);
});

void test('retries lines that could not be stored', async () => {
  const world = new LogWorld();
  await world.write(LOG, 'one');
  world.down = true;
  assert.deepEqual(await world.look(), []);
  assert.deepEqual(world.told, ['no broker. The connector will retry.']);
  world.down = false;
  assert.deepEqual(await world.look(), ['one']);
});

void test('starts existing files at the end if configured, and later files at the beginning', async () => {
  const world = new LogWorld(['/logs/*.log']);
  await world.write(LOG, 'old');
  world.restart(true);
  assert.deepEqual(await world.look(), []);
  await world.write(LOG, 'new');
  await world.write('/logs/b.log', 'first');
  assert.deepEqual(await world.look(), ['new', 'first']);
});
