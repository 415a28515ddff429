// Tier: wide, because it runs the whole tour, which needs PostgreSQL.
// The tour checks its own results. These tests check that it runs every step, and leaves nothing behind.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempDisposableSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { after, test } from 'node:test';
import pg from 'pg';
import { measureWidth } from '../../examples/tour/screen.ts';
import { findPostgres, startPostgres } from '../../examples/tour/temporary-postgres.ts';
import { root } from '../harness/install-cache.ts';
import { PostgresServer } from '../harness/postgres-server.ts';

const postgres = await PostgresServer.start(18, ['fsync = on']);
after(() => postgres[Symbol.asyncDispose]());

const listDatabases = () => postgres.sql("select datname from pg_database where datname like 'moldau%'");

/** @param interruptAt the output at which the tour gets SIGINT */
async function runTour(args: readonly string[], interruptAt?: string) {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau 둘러보기 '));
  const tour = spawn(process.execPath, [join(root, 'examples/tour/main.ts'), ...args], {
    env: {
      ...process.env,
      TMPDIR: scratch.path,
      LC_ALL: 'ko_KR.UTF-8',
      MOLDAU_CLUSTER: 'postgres://production.invalid/moldau',
    },
  });
  let output = '';
  for (const stream of [tour.stdout, tour.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => {
      output += text;
      if (interruptAt !== undefined && output.includes(interruptAt) && !tour.killed) tour.kill('SIGINT');
    });
  const [status] = (await once(tour, 'close')) as [number];
  assert.deepEqual(
    readdirSync(scratch.path).filter((name) => name.startsWith('moldau-tour')),
    [],
  );
  assert.deepEqual(await listDatabases(), []);
  return { status, output };
}

function assertChecks(output: string, count: number): void {
  assert.equal(output.match(/✓/g)?.length, count, output);
  assert.deepEqual(
    output.split('\n').filter((line) => measureWidth(line) > 80),
    [],
  );
}

test("every step passes in English, and leaves the URL's database alone", async () => {
  const { status, output } = await runTour(['en', '--postgres', postgres.url()]);
  assert.equal(status, 0, output);
  assertChecks(output, 13);
  assert.doesNotMatch(output, /\p{Script=Hangul}/u);
  assert.deepEqual(await postgres.sql("select from pg_namespace where nspname = 'moldau'"), []);
});

test("the tour speaks the system's Korean, and cleans up after Ctrl-C", async () => {
  const { status, output } = await runTour(['--postgres', postgres.url()], '9/11');
  assert.equal(status, 130, output);
  assertChecks(output, 9);
  assert.match(output, /파티션 2/);
});

test('a step runs without the steps before it', async () => {
  const { status, output } = await runTour(['--step', '5']);
  assert.equal(status, 0, output);
  assertChecks(output, 1);
});

test('an installed PostgreSQL runs only for as long as the tour', async () => {
  process.env['PATH'] = [dirname(postgres.program('initdb')), process.env['PATH']].join(delimiter);
  await using cleanup = new AsyncDisposableStack();
  const url = await startPostgres(findPostgres()!, cleanup);
  const client = new pg.Client(url);
  await client.connect();
  const { rows } = await client.query<{ data_directory: string }>('show data_directory');
  await client.end();
  await cleanup.disposeAsync();
  assert.ok(!existsSync(dirname(rows[0]!.data_directory)));
  await assert.rejects(new pg.Client(url).connect());
});

test('a wrong argument ends the tour before its first step', async () => {
  for (const [args, expectedStatus, message] of [
    [['de'], 2, /no language "de"/],
    [['--step', '12'], 2, /no step "12"/],
    [['--postgres', postgres.url('postgres', 'unknown')], 1, /--postgres needs .* "unknown" does not exist/],
  ] as const) {
    const { status, output } = await runTour(args);
    assert.match(output, message);
    assert.doesNotMatch(output, /1\/11/);
    assert.equal(status, expectedStatus);
  }
});
