// Tier: ci, because each test starts DuckDB in a process of its own.

import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { getCompileCacheDir } from 'node:module';
import { getPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, test } from 'node:test';
import { buildBatch } from '@moldau/protocol/records';
import type { Clock } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node/clock';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { waitUntil } from '@moldau/runtime/test-support';
import type { TopicSource } from '../source/topic-source.ts';
import { QueryRunner } from './query-runner.ts';

const ENDLESS = 'select * from range(1000000000000)';
const LIMITS = { memoryBytes: 400 * 2 ** 20, timeoutMs: 600_000 };

const run = (sql: string, clock: Clock) =>
  new QueryRunner({ clock, maxQueries: 1 }).run({ sql, limits: LIMITS }, { source: {} as TopicSource });
const findChild = (parent = process.pid): number =>
  Number(execFileSync('pgrep', ['-P', `${parent}`, '-f', 'query-program.* query$']));
const readProc = (pid: number, file: string): string => readFileSync(`/proc/${pid}/${file}`, 'utf8');

for (const [watcher, clock] of [
  ['with', new NodeClock()],
  ['without', new SimulatedClock()],
] as const)
  test(`ends a sudden allocation ${watcher} the parent's checks`, async () => {
    await assert.rejects(Readable.from(run("select md5(repeat('x', 1000000000))", clock)).toArray(), {
      code: 'MEMORY_LIMIT',
      message: /ran out of memory/,
    });
  });

test("explains the crash of a query that exhausts DuckDB's stack, and continues another query", async (t) => {
  const runner = new QueryRunner({ clock: new SimulatedClock(), maxQueries: 2 });
  const start = (sql: string) => runner.run({ sql, limits: LIMITS }, { source: {} as TopicSource });
  const other = start('from range(10000)');
  t.after(() => other.return());
  await other.next();
  const sql = "select json(repeat('[', 200000) || repeat(']', 200000))::variant is null";
  await assert.rejects(Readable.from(start(sql)).toArray(), {
    code: 'ENGINE_FAILED',
    message: /has crashed \(SIG.*Simplify the query/s,
  });
  const events = await Readable.from(other).toArray();
  assert.equal(events.flatMap(({ rows = [] }) => rows).length, 10_000);
});

test('receives concurrent fetches that exceed the capacity of a pipe, and frees them', async () => {
  const sent: Uint8Array[] = [];
  const source: TopicSource = {
    ...({} as TopicSource),
    readRegistry: async () => undefined,
    describeTopic: async () => ({ ranges: [0, 1, 2].map((partition) => ({ partition, start: 0, end: 1 })) }),
    fetch: async (_, ranges) =>
      ranges.map(({ partition }) => {
        const records = [{ timestamp: 0, value: Buffer.from(`{"id":${partition}}`.padEnd(1_000_000)) }];
        sent.push(partition === 1 ? new Uint8Array() : Uint8Array.from(buildBatch({ records })));
        return { partition, batches: sent.at(-1)!, nextOffset: 1 };
      }),
  };
  const runner = new QueryRunner({ clock: new SimulatedClock(), maxQueries: 1 });
  const request = { sql: 'select id from t where id = _partition', limits: LIMITS };
  const events = await Readable.from(runner.run(request, { source })).toArray();
  assert.deepEqual(
    events.flatMap(({ rows = [] }) => rows),
    [['0'], ['2']],
  );
  assert.equal(sent[0]!.length, 0);
});

describe('on Linux', { skip: process.platform !== 'linux' }, () => {
  test('has no environment and the priority of its parent, and is killed at its time limit even if it is stopped', async (t) => {
    const clock = new SimulatedClock();
    const events = run(ENDLESS, clock);
    t.after(() => events.return());
    await events.next();
    const pid = findChild();
    assert.match(readProc(pid, 'environ'), /^(?:NODE_(?:CHANNEL|COMPILE_CACHE|V8_COVERAGE)[^\0]*\0)*$/);
    assert.equal(readProc(pid, 'oom_score_adj'), '1000\n');
    assert.equal(getPriority(pid), getPriority());
    assert.match(readProc(pid, 'limits'), /core file size +0 +0 /);
    process.kill(pid, 'SIGSTOP');
    clock.skip(LIMITS.timeoutMs, 0);
    clock.advance(1);
    await assert.rejects(Readable.from(events).toArray(), { code: 'TIME_LIMIT' });
    assert.ok(!existsSync(`/proc/${pid}`));
  });

  test('denies its native code other files, the network and all capabilities', async (t) => {
    if (spawnSync('unshare', ['-Urmn', 'true']).status !== 0) return t.skip('the system forbids namespaces');
    const events = run(ENDLESS, new SimulatedClock());
    t.after(() => events.return());
    await events.next();
    const pid = findChild();
    const root = `/proc/${pid}/root`;
    for (const path of [
      '/etc/passwd',
      `/proc/${process.pid}`,
      join(import.meta.dirname, '../../../../../docs'),
    ])
      assert(existsSync(path) && !existsSync(root + path), path);
    assert.throws(() => writeFileSync(root + import.meta.filename, '', { flag: 'a' }), { code: 'EROFS' });
    const cache = getCompileCacheDir();
    if (cache !== undefined) {
      const planted = join(root, cache, 'sql/planted');
      assert.throws(() => writeFileSync(planted, ''), { code: 'EROFS' });
    }
    assert.notEqual(readlinkSync(`/proc/${pid}/ns/net`), readlinkSync('/proc/self/ns/net'));
    assert.match(readProc(pid, 'status'), /CapPrm:\s0+\n/);
  });

  test('denies its JavaScript other files and new processes', async () => {
    const events = run(ENDLESS, new SimulatedClock());
    await events.next();
    const flags = readProc(findChild(), 'cmdline')
      .split('\0')
      .filter((flag) => flag.startsWith('--'));
    await events.return();
    const data = JSON.stringify(join(import.meta.dirname, '../../../../../data/moldau.json'));
    for (const code of [
      `fs.readFileSync(${data})`,
      `fs.readFileSync('/proc/${process.pid}/environ')`,
      `child_process.execFileSync('true')`,
    ])
      assert.throws(
        () => execFileSync(process.execPath, [...flags, '-e', code], { stdio: 'pipe' }),
        /ERR_ACCESS_DENIED/,
      );
  });

  test('exits and removes its temporary files if its parent is killed', async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'moldau-'));
    t.after(() => rmSync(directory, { recursive: true }));
    const script = `
      const { QueryRunner } = await import(${JSON.stringify(import.meta.resolve('./query-runner.ts'))});
      const runner = new QueryRunner({ clock: { setTimer() {} }, maxQueries: 1 });
      await runner.run(${JSON.stringify({ sql: ENDLESS, limits: LIMITS, hasFileAccess: true })}, {}).next();
      console.log('running');`;
    const parent = spawn(process.execPath, ['--input-type=module', '-e', script], {
      env: { ...process.env, TMPDIR: directory },
    });
    t.after(() => parent.kill('SIGKILL'));
    await once(parent.stdout, 'readable');
    const pid = findChild(parent.pid);
    assert.equal(readdirSync(directory).length, 1);
    parent.kill('SIGKILL');
    // A zombie has no `exe`.
    await waitUntil(() => !existsSync(`/proc/${pid}/exe`));
    assert.deepEqual(readdirSync(directory), []);
  });
});
