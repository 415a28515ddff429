// Tier: ci, because it is slow.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, posix } from 'node:path';
import { after, before, test } from 'node:test';
import { runInNewContext } from 'node:vm';
import { MessageChannel, Worker } from 'node:worker_threads';
import { bundlePackage, writeCommonJs } from './bundle-package.ts';
import { findDuckDbPackages, findThirdPartyDependencies } from './third-party.ts';

const root = dirname(import.meta.dirname);
const scratch = mkdtempSync(join(tmpdir(), 'moldau-bundle-'));
const directory = join(scratch, 'cli');
const { direct, inherited, optional } = findThirdPartyDependencies(root, 'cli');
const needed = { ...direct, ...inherited, ...optional, ...findDuckDbPackages(root) };

before(async () => {
  await bundlePackage(root, 'cli', 'main', directory, Object.keys(needed));
});

after(() => rmSync(scratch, { recursive: true, force: true }));

/** Returns the static imports of a bundled file. */
const staticImports = (file: string): string[] =>
  [
    ...readFileSync(join(directory, file), 'utf8').matchAll(
      /^(?:import|export)\s(?:[^;]*?\sfrom\s)?"([^"]+)";/gm,
    ),
  ].map(([, from]) => from!);

test('main.js has no static import, so that it can check the Node.js version', () => {
  assert.deepEqual(staticImports('main.js'), []);
});

test('imports no @moldau package, and declares each third-party package with a version', () => {
  const all = new Set(readdirSync(directory).flatMap(staticImports));
  const packages = [...all].filter((from) => !from.startsWith('./') && !from.startsWith('node:'));
  assert.deepEqual(
    packages.filter((specifier) => !(/^(?:@[^/]+\/)?[^/]+/.exec(specifier)![0] in needed)),
    [],
  );
  assert.ok(packages.includes('commander'));
  for (const name of ['commander', 'pino', 'snappy']) assert.match(needed[name] ?? '', /^\d/, name);
  assert.ok('commander' in direct && 'pino' in inherited && 'snappy' in optional);
  assert.deepEqual(
    Object.keys(needed).filter((name) => name.startsWith('@moldau/')),
    [],
  );
});

test('an admin command loads neither the broker nor the producer or consumer', () => {
  const { code } = traceImports('list-', /addTopicsList/);
  assert.doesNotMatch(code, /packages\/core\/(?:broker|client\/src\/(?:producer|consumer))\//);
});

test('a local broker loads no cluster-only dependencies', () => {
  const { code, packages, files } = traceImports('serve-', /addServe/);
  assert.ok(packages.has('pino') && !packages.has('pg'));
  assert.doesNotMatch(code, /node_modules\/@(?:aws-sdk|smithy)\//);
  assert.ok(files < 70, `startup loads ${files} files, and each one adds latency`);
});

test('the migrations are bundled, but a broker starts without them', () => {
  const code = readdirSync(directory)
    .filter((file) => file.endsWith('.js'))
    .map(read)
    .join('');
  // esbuild precedes each bundled module with a comment that contains its path.
  const migration = /^\/\/ packages\/base\/migrations\/.*/gm;
  assert.match(code, migration);
  assert.equal(traceImports('serve-', /addServe/).code.match(migration), null);
});

test('the cron library is only imported dynamically', () => {
  const code = readdirSync(directory)
    .filter((file) => file.endsWith('.js'))
    .map(read)
    .join('');
  assert.deepEqual(code.match(/(?:from |import\()"croner"/g), ['import("croner"']);
});

test("the program of the broker's worker threads runs on its own", async () => {
  const { port1, port2 } = new MessageChannel();
  const worker = new Worker(join(directory, 'batch-worker.js'), { workerData: port2, transferList: [port2] });
  assert.deepEqual(await once(port1, 'message'), ['ready']);
  await worker.terminate();
});

test("the test broker contains the server's wiring, but no other service of the server", async () => {
  const inputs = await bundlePackage(root, 'testing', 'index', join(scratch, 'testing'), Object.keys(needed));
  const fromServer = inputs.filter((file) => file.startsWith('packages/apps/server/'));
  assert.deepEqual(
    [...new Set(fromServer.map((file) => posix.dirname(file)))],
    ['packages/apps/server/src/wiring'],
  );
  const heavy = /^packages\/\w+\/(?:cli|console|connect|cdc|sql|mirror|streams|postgres)\//;
  assert.deepEqual(
    inputs.filter((file) => heavy.test(file)),
    [],
  );
});

/** Returns everything that Node.js loads when it imports the chunk that matches `text`. */
function traceImports(
  prefix: string,
  text: RegExp,
): { code: string; packages: ReadonlySet<string>; files: number } {
  const first = readdirSync(directory).find((file) => file.startsWith(prefix) && text.test(read(file)))!;
  const loaded = new Set<string>();
  const packages = new Set<string>();
  const load = (file: string): void => {
    if (loaded.has(file)) return;
    loaded.add(file);
    for (const from of staticImports(file))
      if (from.startsWith('./')) load(from.slice(2));
      else packages.add(from);
  };
  load(first);
  const code = [...loaded].map(read).join('\n');
  assert.match(code, text);
  return { code, packages, files: loaded.size };
}

const read = (file: string): string => readFileSync(join(directory, file), 'utf8');

test("defines the dispose symbols before it loads a package, for Jest 29's sandbox on Node.js 22", () => {
  const modules = mkdtempSync(join(scratch, 'modules-'));
  writeFileSync(join(modules, 'index.js'), 'export const a = 1;');
  const entry = writeCommonJs(modules, join(modules, 'commonjs'));
  const symbols: Record<string, unknown> = { for: (key: string) => Symbol.for(key) };
  const loaded = { exports: [] };
  const load = (): unknown[] => [symbols['dispose'], symbols['asyncDispose']];
  runInNewContext(entry, { Symbol: symbols, module: loaded, require: load });
  assert.deepEqual(loaded.exports, [Symbol.for('nodejs.dispose'), Symbol.for('nodejs.asyncDispose')]);
});
