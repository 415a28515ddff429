import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type AlterMirrorResponse,
  newAlterMirrorRequest,
  newAlterMirrorResponse,
} from '@moldau/protocol/messages/alter-mirror';
import { SimulatedDisk, SimulatedScheduler } from '@moldau/runtime/simulated';
import { readFiles, writeFiles } from '@moldau/runtime/test-support';
import type { FollowContext } from '../follow/follow-context.ts';
import { FileCopier } from './file-copier.ts';
import { type FileRequest, FileServer, MARKER_FILE, PART_BYTES } from './file-server.ts';

const TABLE = {
  't/metadata/v1.metadata.json': 'version 1',
  't/metadata/version-hint.text': '1',
  't/data/d/1.parquet': 'rows',
  empty: '',
};

class Pair {
  readonly #environment = SimulatedScheduler.fromSeed(1);
  source = new SimulatedDisk();
  target = new SimulatedDisk();
  sentBytes = 0;
  /** Can change the source before a request, or replace the response. */
  intercept: (request: Partial<FileRequest>) => Promise<Partial<AlterMirrorResponse> | void> = async () => {};
  server!: FileServer;
  copier!: FileCopier;

  static async create(files: Record<string, string> = TABLE): Promise<Pair> {
    const pair = new Pair();
    await writeFiles(pair.source, '/c', files);
    return pair.restart();
  }

  restart({ hasDirectory = true } = {}): this {
    this.server = new FileServer({ disk: this.source, path: '/c' }, this.#environment);
    this.copier = new FileCopier(
      hasDirectory ? { disk: this.target, path: '/c' } : undefined,
      this.#environment,
    );
    return this;
  }

  copy(options: { deadlineMs?: number; rejection?: string } = {}) {
    const ask = async (request: Partial<FileRequest>) => {
      const replaced = await this.intercept(request);
      const response = newAlterMirrorResponse(replaced ?? (await this.serve(request)));
      this.sentBytes += response.fileContent?.length ?? 0;
      return response;
    };
    return this.copier.copy({ ask, clusterId: 'id', deadlineMs: Infinity, ...options });
  }

  serve(request: Partial<FileRequest>, rejection?: string) {
    return this.server.serve(newAlterMirrorRequest(request), 'id', rejection);
  }

  /** Copies, and returns the bytes that were sent. */
  async expectCopy(): Promise<number> {
    this.sentBytes = 0;
    assert.deepEqual(await this.copy(), { findings: [], remaining: 0 });
    assert.deepEqual(await readFiles(this.target, '/c'), await readFiles(this.source, '/c'));
    return this.sentBytes;
  }
}

test('copies the files durably, and then only the changes, also after a restart and a switch', async () => {
  const pair = await Pair.create();
  assert.equal(await pair.expectCopy(), 13);
  pair.target.powerCut();
  pair.target = pair.target.restart();
  assert.equal(await pair.restart().expectCopy(), 0);
  await writeFiles(pair.source, '/c', {
    't/data/d/1.parquet': null,
    't/data/d/2.parquet': 'new',
    't/metadata/version-hint.text': '2',
  });
  assert.equal(await pair.expectCopy(), 3);
  [pair.source, pair.target] = [pair.target, pair.source];
  assert.equal(await pair.restart().expectCopy(), 0);
});

test('undoes what the connectors of a former source write after the switch', async () => {
  const pair = await Pair.create();
  await pair.expectCopy();
  await writeFiles(pair.target, '/c', { 't/metadata/v2.metadata.json': 'ours', 't/data/d/3.parquet': 'x' });
  await writeFiles(pair.source, '/c', { 't/metadata/v2.metadata.json': 'new' });
  await pair.expectCopy();
});

test('sends only the end of a large file that grows, and all of one that was replaced', async () => {
  const large = 'x'.repeat(2 * PART_BYTES);
  const pair = await Pair.create({ lines: large });
  await pair.expectCopy();
  await writeFiles(pair.source, '/c', { lines: `${large}end` });
  assert.equal(await pair.expectCopy(), 3);
  await writeFiles(pair.source, '/c', { lines: 'y'.repeat(2 * PART_BYTES + 9) });
  await pair.expectCopy();
});

test('copies no metadata before its data, and follows a commit that deletes a listed file', async () => {
  const pair = await Pair.create();
  pair.intercept = async ({ filePath }) => {
    assert(
      !(await pair.target.exists('/c/t/metadata')) || (await pair.target.exists('/c/t/data/d/2.parquet')),
    );
    if (filePath === 't/data/d/1.parquet')
      await writeFiles(pair.source, '/c', { [filePath]: null, 't/data/d/2.parquet': 'merged' });
  };
  await pair.expectCopy();
});

test('reports the remaining files at its deadline, and lists many files in pages', async () => {
  const pair = await Pair.create(Object.fromEntries(Array.from({ length: 2100 }, (_, n) => [`t/${n}`, ''])));
  assert.deepEqual(await pair.copy({ deadlineMs: -Infinity }), { findings: [], remaining: 2100 });
});

test('changes nothing in a directory that both nodes share', async () => {
  const pair = await Pair.create();
  pair.target = pair.source;
  const paths: unknown[] = [];
  pair.intercept = async ({ filePath }) => void paths.push(filePath);
  await pair.restart().expectCopy();
  assert.deepEqual(await readFiles(pair.source, '/c'), { ...TABLE, [MARKER_FILE]: 'id' });
  assert(!paths.includes('t/data/d/1.parquet'));
});

test('blocks the move without a directory, with other files in it, or on an exposed node', async () => {
  const pair = await Pair.create();
  const describe = async (options = {}) => JSON.stringify((await pair.copy(options)).findings);
  assert.match(await describe({ rejection: 'exposed' }), /"isBlocking":true.*exposed/);
  await assert.rejects(pair.serve({}, 'exposed'), /exposed/);
  await writeFiles(pair.target, '/c', { mine: 'kept' });
  assert.match(await describe(), /"isBlocking":true.*would replace those in \/c/);
  assert.deepEqual(await readFiles(pair.target, '/c'), { mine: 'kept' });
  pair.restart({ hasDirectory: false });
  assert.match(await describe(), /"isBlocking":true.*--connect-dir/);
  await pair.source.removeTree('/c');
  assert.equal(await describe(), '[]');
});

test('reads and writes no path outside the directory', async () => {
  const pair = await Pair.create();
  await writeFiles(pair.source, '/', { 'secrets.key': 'secret' });
  await pair.serve({});
  for (const filePath of ['../secrets.key', '.moldau-move-probe-0/../../secrets.key'])
    assert.deepEqual(await pair.serve({ filePath, fileBytes: 1 }), {});
  await assert.rejects(pair.serve({ filePath: 'empty', fileBytes: PART_BYTES + 1 }), /range/);
  for (const path of ['../secrets.key', '/x', MARKER_FILE]) {
    pair.intercept = async () => ({ listedFiles: [{ path, bytes: 0, content: null }] });
    await assert.rejects(pair.copy(), /invalid list of files/);
  }
});

test('blocks a switch if the files fail, and names a source that cannot send them', async () => {
  const { copier } = await Pair.create();
  const follow = async (servesFiles: boolean, isSwitch: boolean, full = true) => {
    const source = { describeMoldau: async () => ({ servesFiles }), cluster: undefined };
    const context = { mirror: { definition: { full } }, source, target: { image: {} }, call: {} };
    const findings = await copier.follow(context as unknown as FollowContext, 0, isSwitch);
    return findings.map(({ kind }) => kind);
  };
  assert.deepEqual(await follow(true, true), ['not-copied']);
  assert.deepEqual(await follow(true, true, false), []);
  assert.deepEqual(await follow(false, true), ['not-carried-over']);
  assert.deepEqual(await follow(false, false), []);
});
