// Tier: ci, because it needs npm, curl, Chromium, PostgreSQL, OpenSearch and HDFS.
// Follows the README, docs/getting-started.md and docs/guides/clicks.md block by block. It replaces only
// ports, dates and the project's location.
import assert from 'node:assert/strict';
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempDisposableSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { eventually, freePort, freePorts, ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import { root } from '../harness/install-cache.ts';
import { KillableService } from '../harness/killable-service.ts';
import { PostgresServer } from '../harness/postgres-server.ts';
import { readArchive } from '../harness/guides/read-archive.ts';
import { runCommand } from '../harness/run-command.ts';
import { launchBrowser } from './console/browser.ts';

/** This only ends a step that hangs. */
const WAIT = { timeoutMs: 240_000, intervalMs: 250 };
const DEV_ARCHIVE = '.moldau/dev/files/archive';
/** The collector takes a headless browser for a bot. */
const USER_AGENT = 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0';

/** Omits the nginx config, which connect/nginx.test.ts runs. */
const readBlocks = (page: string): string[] =>
  Array.from(
    readFileSync(join(root, page), 'utf8').matchAll(/^```(?!nginx)\w+\n([^]*?)\n```$/gm),
    ([, text]) => text!,
  );

test('the Korean README and tutorial have the same blocks', () => {
  assert.deepEqual(readBlocks('README.ko.md'), readBlocks('README.md'));
  assert.deepEqual(readBlocks('docs/getting-started.ko.md'), readBlocks('docs/getting-started.md'));
});

test("the README's click reaches a search engine and Hadoop that start later", async () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau readme '));
  await using cleanup = new AsyncDisposableStack();
  await using user = new User(scratch.path);
  const { collector, listen } = await chooseAddresses();
  const [searchPort, hadoopPort] = [await freePorts(2), await freePorts(2)];
  const blocks = readBlocks('README.md');
  const commands = blocks.find((block) => block.startsWith('npm run tour'))!;
  const [program, printed, file, steps, output] = blocks.slice(-5) as [
    string,
    string,
    string,
    string,
    string,
  ];
  cpSync(join(root, 'examples/clicks'), scratch.path, { recursive: true });
  assert.equal(readFileSync(user.path('moldau.yaml'), 'utf8'), `${file}\n`);
  user.edit('moldau.yaml', (text) => text.replace('9200', `${searchPort}`).replace('9870', `${hadoopPort}`));

  const [, start] = commands.split('\n');
  await user.start(`cd "$CHECKOUT" && ${start} -- ${listen} --data "$PROJECT/data"`, 'READY');
  const [apply, click, count] = steps
    .replace('examples/clicks', '"$PROJECT"')
    .replace('127.0.0.1:9070', collector)
    .split('\n');
  const inClone = (line: string | undefined) =>
    user.run(`MOLDAU_BROKERS=${listen.split(' ')[1]} ${line}`, root);
  // The program must be in the clone to find the client.
  mkdirSync(join(root, '.cache'), { recursive: true });
  using inCache = mkdtempDisposableSync(join(root, '.cache', 'readme-'));
  // A second run prints its own order, and not the first one again.
  for (const total of ['12', '13']) {
    const edited = program.replace('total: 12', `total: ${total}`);
    writeFileSync(join(inCache.path, 'hello.ts'), edited.replace('localhost:9092', listen.split(' ')[1]!));
    assert.equal((await user.run('npx node hello.ts', inCache.path)).trim(), printed.replace('12', total));
  }
  await inClone(apply);
  await inClone(click);
  assert.equal((await inClone(count)).trim(), output);

  const stop = (service: KillableService) => service.stop();
  cleanup.adopt(await KillableService.start('opensearch', { firstPort: searchPort }), stop);
  cleanup.adopt(await KillableService.start('hdfs', { firstPort: hadoopPort }), stop);
  await user.runUntil(`curl -s 127.0.0.1:${searchPort}/clicks/_search?q=visitor:ada`, /checkout/);
  await waitForArchive(`webhdfs://127.0.0.1:${hadoopPort}/archive`, /"ada"/);
  assert.equal((await inClone(count!.replace('from clicks', 'from archive(clicks)'))).trim(), output);
});

test('the tutorial leads from a clone to a secured deployment', async () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau tutorial '));
  await using postgres = await PostgresServer.start(18);
  await using cleanup = new AsyncDisposableStack();
  const search = cleanup.adopt(await KillableService.start('opensearch'), (service) => service.stop());
  await using user = new User(join(scratch.path, 'shop'));
  const { collector, http, listen } = await chooseAddresses();
  const localize = (text: string): string =>
    text
      .replaceAll('127.0.0.1:9070', collector)
      .replaceAll(/\b9200\b/g, String(search.port))
      .replace('postgres://postgres@localhost/shop', postgres.url('postgres'));
  const blocks = readBlocks('docs/getting-started.md').map(localize);
  const next = (): string => blocks.shift()!;
  const nextLines = () => next().split('\n') as [string, string, string];
  const listSlots = async () =>
    (await postgres.sql('select slot_name from pg_replication_slots order by 1')).map((row) => row.slot_name);

  const [init, cd, runDev] = nextLines();
  // After the first release, the page names the published CLI.
  const create = `${init.replace('npx moldau', 'npm run moldau --')} && ${cd}`;
  await user.run(create.replaceAll(/(?:\.\.\/)?shop/g, '"$PROJECT"'), root);
  let broker = await user.start(`${runDev} -- ${listen}`, 'Ready.');
  const click = next();
  await user.run(click);
  await user.runUntil(next(), /\.parquet$/m);
  await waitForArchive(user.path(DEV_ARCHIVE), /"ada"/);
  const [query] = /(?<=`)select [^`]+/.exec(readFileSync(join(root, 'docs/getting-started.md'), 'utf8'))!;
  assert.match(
    await user.run(`curl -s ${http}/api/v1/sql --data-urlencode "sql=${query}"`),
    /"isExact":true.*checkout/s,
  );

  const [runTest, runService] = nextLines();
  assert.match(await user.run(runTest), /pass 1/);
  let service = await user.start(runService, next());

  const valid = readFileSync(user.path('moldau.yaml'), 'utf8');
  appendFileSync(user.path('moldau.yaml'), 'topix: {}\n');
  await broker.waitFor(`moldau.yaml:${valid.split('\n').length}:`);
  writeFileSync(user.path('moldau.yaml'), `${valid}${next()}\n`);
  await broker.waitFor('Ready.');
  await user.runUntil(next(), /checkout/);

  await postgres.sql(next());
  await postgres.sql("select pg_create_logical_replication_slot('moldau_other', 'pgoutput')");
  writeFileSync(user.path('.env'), next());
  user.patch('moldau.yaml', next());
  await broker.waitFor('Ready.');
  assert.match(readFileSync(user.path('moldau-types/tables/db.ts'), 'utf8'), /CustomersRow[^]*email: string/);
  await user.runUntil(
    'MOLDAU_CONFIG=.moldau/dev/profiles.json moldau consume shop.public.customers --from earliest --exit',
    /ada@/,
  );
  user.patch('app.ts', next());
  await service.waitFor('Restarting');
  const joined = next();
  // The previous process, or one that has not read the table yet, can still get a click.
  const expectJoin = () => service.waitFor(joined, () => user.run(click));
  await expectJoin();
  assert.match(await user.run(runTest), /pass 1/);
  await user.run(`node "$CHECKOUT/node_modules/typescript/bin/tsc" --singleThreaded`);

  await user.stopAll();
  // A move of the project to another disk gives it new files.
  await user.run('cp -a .moldau moved && rm -r .moldau && mv moved .moldau');
  const [runSecure, runAgain] = nextLines();
  broker = await user.start(`${runSecure} ${listen}`, 'Ready.');
  service = await user.start(runAgain, '');
  await expectJoin();
  const asService = 'node --env-file=.moldau/dev/services/app.env node_modules/.bin/moldau';
  await assert.rejects(user.run(`echo {} | ${asService} produce clicks`), /authoriz/i);
  const reset = next();
  await assert.rejects(user.run(reset), /is running/);
  await user.stopAll();
  assert.deepEqual(await listSlots(), ['moldau_other', 'moldau_shop']);
  await user.run(reset);
  assert.deepEqual(await listSlots(), ['moldau_other']);
  assert.ok(!existsSync(user.path('.moldau/dev')));

  await user.start(`${next()} ${listen}`, 'READY');
  const [apply, runDeployed] = nextLines();
  await user.run(apply);
  service = await user.start(runDeployed, '');
  await user.runUntil(click, /^/);
  await expectJoin();
  await waitForArchive(user.path('../shop-data/connect/archive'), /"ada"/);
  await user.run(next());
  assert.deepEqual(await listSlots(), ['moldau_other']);
  assert.deepEqual(blocks, []);
});

test("the guide leads from the starter's page to top pages, a funnel and revenue", async () => {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau clicks '));
  await using user = new User(join(scratch.path, 'shop'));
  const { collector, http, listen } = await chooseAddresses();
  const localize = (text: string): string => text.replaceAll('127.0.0.1:9070', collector);
  const blocks = readBlocks('docs/guides/clicks.md').map(localize);
  const next = (): string => blocks.shift()!;
  const moldau = 'MOLDAU_CONFIG=.moldau/dev/profiles.json moldau';
  const consume = `${moldau} consume clicks --from earliest`;

  await user.run('npm run moldau -- init "$PROJECT"', root);
  user.edit('index.html', localize);
  assert.ok(readFileSync(user.path('index.html'), 'utf8').includes(next()));
  // collector-script.isolated.test.ts runs the blocks about track() and consent.
  blocks.splice(0, 2);
  const broker = await user.start(`npm run dev -- ${listen}`, 'Ready.');
  await user.run(`curl ${collector}/collect -d '{"visitor":"bot","page":"/pens"}'`);
  const clicks = await user.start(consume, '"bot"');
  await visitShop(pathToFileURL(user.path('index.html')).href, clicks.waitFor);

  const withoutDates = (text: string): string => text.trimEnd().replaceAll(/\d{4}-\d\d-\d\d/g, 'DAY');
  for (const name of ['pages', 'chart', 'funnel', 'revenue']) {
    writeFileSync(user.path(`${name}.sql`), next());
    const output = withoutDates(await user.run(`${moldau} sql -f ${name}.sql`));
    if (name === 'chart') assert.match(output, /^MINUTE +CLICKS(?:\nDAY\S+ +\d)+$/);
    else assert.equal(output, withoutDates(next()));
  }
  await waitForArchive(user.path(DEV_ARCHIVE), /99\.95/);
  user.edit('revenue.sql', (sql) => sql.replace('from clicks', 'from archive(clicks)'));
  assert.match(
    await user.run(`curl -s ${http}/api/v1/sql --data-urlencode sql@revenue.sql`),
    /"isExact":true.*99\.95/s,
  );

  assert.match(await user.run(next()), /"reason":"schema".*coupon/);
  user.patch('click.schema.json', next());
  await broker.waitFor('Ready.');
  assert.match(readFileSync(user.path('moldau-types/schemas/clicks-value.ts'), 'utf8'), /coupon\?: string/);
  await user.run(next());
  await clicks.waitFor('SPRING');
  // click-charts.isolated.test.ts runs the last block.
  assert.match(blocks.pop()!, /"aggs"/);
  assert.deepEqual(blocks, []);
});

function waitForArchive(url: string, expected: RegExp): Promise<void> {
  return eventually(async () => assert.match((await readArchive(url, 'clicks')).join(), expected), WAIT);
}

/** Plays the guide's two visitors. */
async function visitShop(url: string, waitForClick: (text: string) => Promise<void>): Promise<void> {
  await using browser = await launchBrowser(`--user-agent=${USER_AGENT}`);
  const visit = async (...buttons: string[]): Promise<void> => {
    const page = await browser.newPage();
    page.setDefaultTimeout(WAIT.timeoutMs);
    await page.goto(url);
    for (const name of buttons) await page.getByRole('button', { name }).click();
  };
  await visit('Pens', 'Cart', 'Buy');
  await waitForClick('/checkout');
  await visit('Pens');
  await waitForClick('/pens');
}

async function chooseAddresses() {
  const collector = `127.0.0.1:${await freePort()}`;
  const http = `127.0.0.1:${await freePort()}`;
  const listen = `--listen 127.0.0.1:${await freePort()} --http ${http} --collector ${collector}`;
  return { collector, http, listen };
}

/** Edits the project's files, and runs commands in its directory. */
class User implements AsyncDisposable {
  readonly #directory: string;
  readonly #env: NodeJS.ProcessEnv;
  readonly #programs: ProgramProcess[] = [];

  constructor(directory: string) {
    this.#directory = directory;
    const PATH = [this.path('node_modules/.bin'), process.env.PATH].join(delimiter);
    this.#env = { ...process.env, PATH, PROJECT: directory, CHECKOUT: root, NODE_TEST_CONTEXT: undefined };
  }

  path(file: string): string {
    return join(this.#directory, file);
  }

  edit(file: string, change: (text: string) => string): void {
    writeFileSync(this.path(file), change(readFileSync(this.path(file), 'utf8')));
  }

  patch(file: string, diff: string): void {
    const without = (hunk: string, sign: string): string =>
      hunk
        .split('\n')
        .flatMap((line) => (line.startsWith(sign) ? [] : line.slice(1)))
        .join('\n');
    this.edit(file, (original) =>
      diff.split('\n@@\n').reduce((text, hunk) => {
        assert.ok(text.includes(without(hunk, '+')), `${file} does not match:\n${hunk}`);
        return text.replace(without(hunk, '+'), () => without(hunk, '-'));
      }, original),
    );
  }

  run(line: string, cwd = this.#directory): Promise<string> {
    return runCommand('bash', ['-c', line], { cwd, env: this.#env, awaitsData: true });
  }

  runUntil(line: string, expected: RegExp): Promise<void> {
    return eventually(async () => assert.match(await this.run(line), expected), WAIT);
  }

  /** Starts a command in a terminal of its own, and waits until it prints `readyText`. */
  async start(line: string, readyText: string) {
    let unread = '';
    const program = new ProgramProcess({
      name: line,
      command: ['bash', '-c', line],
      cwd: this.#directory,
      env: this.#env,
      group: true,
      onOutput: (text) => (unread += text),
    });
    this.#programs.push(program);
    const waitFor = async (text: string, meanwhile?: () => Promise<unknown>): Promise<void> => {
      const message = (): string => `"${line}" did not print "${text}":\n${unread}`;
      const isPrinted = async (): Promise<boolean> => {
        assert.ok(program.exit === undefined && !unread.includes('Failed running'), message());
        await meanwhile?.();
        return unread.includes(text);
      };
      await waitUntil(isPrinted, { ...WAIT, message });
      unread = unread.slice(unread.indexOf(text) + text.length);
    };
    await waitFor(readyText);
    return { waitFor };
  }

  /** Presses Ctrl-C in each terminal, beginning with the newest. */
  async stopAll(): Promise<void> {
    for (const program of this.#programs.splice(0).reverse()) {
      program.signal('SIGINT');
      await program.exited;
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stopAll();
  }
}
