// Tests the packages as users receive them. The tarballs are linted and installed into an empty project, and
// then type-checked, run on plain Node and bundled. Our packages come only from their tarballs, and
// dependencies come from npm.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import {
  copyFileSync,
  cpSync,
  existsSync,
  globSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire, isBuiltin, stripTypeScriptTypes } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test, type TestContext } from 'node:test';
import { freePort } from '@moldau/runtime/test-support';
import { build, transform } from 'esbuild';
import { PUBLISHED } from '../../../tools/build-packages.ts';
import { toNpmName } from '../../../tools/packages.ts';
import { startSecuredMoldau } from '../../features/client/connection/secured-moldau.ts';
import { guideBlock } from '../../harness/guides/guide-blocks.ts';
import { root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import {
  IS_SHORT,
  NODE_VERSIONS,
  OLDEST_NODE,
  SELECTED_NODE_VERSIONS,
  tarballFile,
  TIMEOUT_MS,
  toolsDirectory,
} from './release-files.ts';
import { produceTwoZstdFrames } from './zstd-frames-batch.ts';

interface TypesChecker {
  createPackageFromTarballData(tarball: Uint8Array): unknown;
  checkPackage(unpacked: unknown): Promise<{ types: unknown; problems?: { resolutionKind?: string }[] }>;
}

const BUNDLER = ['rollup@4.71.1', '@rollup/plugin-node-resolve@16.1.0'];
const AS_OLD_NODE = `Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '20.1.0' } });`;
const directory = mkdtempSync(join(tmpdir(), 'moldau-packages-'));
const project = join(directory, 'project');
const npm = process.platform === 'win32' ? 'npm.cmd' : 'npm';

const tool = (name: string): string => join(toolsDirectory, 'node_modules', '.bin', name);

const RUNTIMES = [
  ...SELECTED_NODE_VERSIONS.map(({ version, command }) => ({
    name: `Node.js ${version}`,
    command,
    args: [],
  })),
  { name: 'Bun 1.5.0', command: join(toolsDirectory, 'node_modules/@oven/bun-linux-x64/bin/bun'), args: [] },
  {
    name: 'Deno 2.9.6',
    command: join(toolsDirectory, 'node_modules/@deno/linux-x64-glibc/deno'),
    args: ['run', '--allow-net', '--allow-env', '--allow-read', '--allow-sys'],
  },
];

const install = (...packages: readonly string[]): Promise<string> =>
  runCommand(npm, ['install', '--prefer-offline', '--no-audit', '--no-fund', '--silent', ...packages], {
    cwd: project,
    deadlineMs: TIMEOUT_MS,
  });

before(async () => {
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), JSON.stringify({ private: true, type: 'module' }));
  // The guide installs two of the packages, from a clone next to the project.
  const inGuide = ['client', 'testing'];
  for (const name of inGuide)
    cpSync(tarballFile(name), join(directory, 'moldau/.cache/packages', `${name}.tgz`));
  for (const line of guideBlock('client/README.md', 'sh', '.tgz').trim().split('\n'))
    await install(...line.replace('npm install ', '').split(' '));
  await install(...PUBLISHED.filter((name) => !inGuide.includes(name)).map(tarballFile));
  // A later install must not modify the packages.
  await install(...BUNDLER);
  for (const name of ['runtime', 'installed', 'streams', 'cdc', 'server'].map((each) => `${each}-program`)) {
    const program = readFileSync(join(import.meta.dirname, `${name}.ts`), 'utf8');
    // Node.js 22 lacks `await using`.
    const { code } = await transform(program, { loader: 'ts', target: 'node22' });
    writeFileSync(join(project, `${name}.js`), code);
  }
});

after(() => rmSync(directory, { recursive: true, force: true }));

/** Returns the packages that the code imports or requires. A subpath import counts as its package. */
async function findImportedPackages(files: readonly string[], directory: string): Promise<string[]> {
  const { metafile } = await build({
    absWorkingDir: directory,
    // With one entry point, each file is linked only once.
    stdin: {
      contents: files.map((file) => `import(${JSON.stringify(`./${file}`)});`).join(''),
      resolveDir: directory,
    },
    write: false,
    bundle: true,
    format: 'esm',
    platform: 'node',
    packages: 'external',
    metafile: true,
    logLevel: 'error',
  });
  return Object.values(metafile.outputs).flatMap(({ imports }) =>
    imports.filter(({ external }) => external).map(({ path }) => /^(?:@[^/]+\/)?[^/]+/.exec(path)![0]),
  );
}

// Each test runs its own process on the shared installation, so they can run concurrently.
void describe('the packages', { concurrency: 4 }, () => {
  for (const { name, command, args } of RUNTIMES)
    void test(`the client, the KafkaJS API and the instrumentation run on ${name}`, async (t) => {
      // Only the Linux x64 builds are installed.
      if (!existsSync(command) && process.env.CI !== 'true') return t.skip(`${name} is not installed`);
      const broker = await startSecuredMoldau();
      t.after(() => broker.close());
      await produceTwoZstdFrames(broker.plain);
      const target = JSON.stringify({ address: broker.saslTls, ca: broker.certificates.ca });
      const output = await runCommand(command, [...args, 'runtime-program.js', target], {
        cwd: project,
        deadlineMs: TIMEOUT_MS,
      });
      assert.ok(output.startsWith(`${name}\n`) && output.endsWith('\nKafkaJS API\n'), output);
    });

  const pinned = { version: process.versions.node, command: process.execPath };
  // init.integration.ts also runs both on Node.js 22.
  for (const { version, command } of IS_SHORT ? [NODE_VERSIONS[1]!] : [...NODE_VERSIONS, pinned])
    void test(`the test broker and a stream processing application run on Node.js ${version}`, async (t) => {
      if (!existsSync(command) && process.env.CI !== 'true') return t.skip(`${version} is not installed`);
      const options = { cwd: project, deadlineMs: TIMEOUT_MS };
      assert.equal(await runCommand(command, ['installed-program.js'], options), 'stored at 0\no-1 TWELVE\n');
      assert.equal(await runCommand(command, ['streams-program.js'], options), 'counted\n');
    });

  void test('the connectors of @moldau/cdc run in @moldau/connect', async () => {
    const options = { cwd: project, deadlineMs: TIMEOUT_MS };
    assert.equal(await runCommand(OLDEST_NODE, ['cdc-program.js'], options), 'verified\n');
  });

  void test('an embedded server runs its console and its Connect worker, and lets the process end', async () => {
    const output = await runCommand(OLDEST_NODE, ['server-program.js'], {
      cwd: project,
      deadlineMs: TIMEOUT_MS,
    });
    assert.equal(output, '200\n200\n200\n');
  });

  // With these limits, the client loads as fast as KafkaJS.
  void test('the client loads little code, and an import does not scan it for exports', async () => {
    const program = `const before = new Set(process.moduleLoadList);
    const names = Object.keys(require('@moldau/client'));
    const builtIns = process.moduleLoadList.filter((name) => !before.has(name));
    const files = Object.keys(require.cache);
    import('@moldau/client').then((imported) =>
      console.log(JSON.stringify({ builtIns, files, missing: names.filter((name) => !(name in imported)) })),
    );`;
    writeFileSync(join(project, 'load.cjs'), program);
    const { builtIns, files, missing } = JSON.parse(
      await runCommand(OLDEST_NODE, ['load.cjs'], { cwd: project }),
    ) as Record<'builtIns' | 'files' | 'missing', string[]>;
    const bytes = files.reduce((sum, file) => sum + lstatSync(file).size, 0);

    assert.deepEqual(missing, []);
    assert.ok(bytes < 1_500_000 && files.length < 20, `the client loads ${bytes} bytes from ${files.join()}`);
    assert.doesNotMatch(builtIns.join('\n'), /^NativeModule (?:crypto|http|tls|worker_threads|zlib)$/m);
    const entry = readFileSync(join(project, 'node_modules/@moldau/client/dist/index.js'), 'utf8');
    assert.doesNotMatch(entry, /module\.exports = require/);
  });

  void test('the KafkaJS API replaces kafkajs beside a plug-in that has a peer range for it', async () => {
    const cwd = join(directory, 'alias');
    const manifests = {
      '.': { private: true },
      // The first range is that of the plug-in for Amazon MSK's IAM.
      'plug-in': { name: 'plug-in', version: '4.0.0', peerDependencies: { kafkajs: '>=2.2.0 ~2.2.4' } },
      old: { name: 'kafkajs', version: '2.2.4' },
    };
    for (const [name, manifest] of Object.entries(manifests)) {
      mkdirSync(join(cwd, name));
      writeFileSync(join(cwd, name, 'package.json'), JSON.stringify(manifest));
    }
    const run = (...args: string[]): Promise<string> =>
      runCommand(npm, [...args, '--prefer-offline', '--no-audit', '--no-fund', '--omit=optional'], {
        cwd,
        deadlineMs: TIMEOUT_MS,
      });
    await run('pack', './plug-in', './old');
    await run('install', 'plug-in-4.0.0.tgz', 'kafkajs-2.2.4.tgz');
    await run('install', `kafkajs@file:${tarballFile('kafkajs')}`);
    await run('ci');
    assert.match(readFileSync(join(cwd, 'node_modules/kafkajs/package.json'), 'utf8'), /"@moldau\/kafkajs"/);
  });

  void test('@moldau/streams has no internal entry points', () => {
    for (const entry of ['admin', 'test-support'])
      assert.throws(() => createRequire(join(project, 'program.js')).resolve(`@moldau/streams/${entry}`), {
        code: 'ERR_PACKAGE_PATH_NOT_EXPORTED',
      });
  });

  void test('a CommonJS program runs without ES module support, as in Jest', async () => {
    const program = `const { Kafka } = require('@moldau/kafkajs');
    const { startBroker } = require('@moldau/testing');
    require('@moldau/streams').testDriver();
    startBroker().then(async (broker) => {
      const admin = new Kafka({ brokers: broker.brokers, logLevel: 0 }).admin();
      await admin.createTopics({ topics: [{ topic: 'orders' }] });
      console.log(await admin.listTopics());
      await admin.disconnect();
      // A registration needs the analyzer's worker thread.
      const response = await fetch(broker.schemaRegistryUrl + '/subjects/orders-value/versions', {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ schemaType: 'JSON', schema: '{"pattern":"^a+$"}' }),
      });
      console.log((await response.json()).id);
      await broker.close();
    });`;
    writeFileSync(join(project, 'program.cjs'), program);
    assert.equal(
      await runCommand(OLDEST_NODE, ['--no-experimental-require-module', 'program.cjs'], { cwd: project }),
      "[ 'orders' ]\n1\n",
    );
  });

  void test('TypeScript programs compile', async () => {
    const files = [
      'installed-program.ts',
      'bundled-program.ts',
      'schemas-program.ts',
      'streams-program.ts',
      'cdc-program.ts',
      'server-program.ts',
    ];
    for (const file of files) copyFileSync(join(import.meta.dirname, file), join(project, file));
    const config = {
      compilerOptions: {
        target: 'esnext',
        module: 'nodenext',
        strict: true,
        noEmit: true,
        types: ['node'],
        typeRoots: [join(root, 'node_modules', '@types')],
      },
      files,
    };
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify(config));
    // Omit skipLibCheck, so that the published types are checked too.
    await runCommand(join(root, 'node_modules', '.bin', 'tsc'), ['--singleThreaded', '-p', project], {
      deadlineMs: TIMEOUT_MS,
    });
  });

  void test('the packages are installed as copies, without sources or tests', () => {
    for (const name of PUBLISHED) {
      const installed = join(project, 'node_modules', toNpmName(name));
      assert.ok(!lstatSync(installed).isSymbolicLink(), name);
      assert.deepEqual(globSync('{**/*.test.*,**/src/**}', { cwd: installed }), []);
    }
  });

  void test('each package declares all packages that its code imports, and allows their patch updates', async () => {
    for (const name of PUBLISHED) {
      const installed = join(project, 'node_modules', toNpmName(name));
      const { dependencies, optionalDependencies, peerDependencies } = JSON.parse(
        readFileSync(join(installed, 'package.json'), 'utf8'),
      ) as Record<string, Readonly<Record<string, string>>>;
      const imported = await findImportedPackages(globSync('dist/**/*.js', { cwd: installed }), installed);
      const others = [...new Set(imported)].filter((from) => !isBuiltin(from));
      assert.deepEqual(
        others.filter((from) => !(from in { ...dependencies, ...peerDependencies })),
        [],
        name,
      );
      for (const range of Object.values({ ...dependencies, ...optionalDependencies }))
        assert.match(range, /^~\d+\.\d+\.\d+$/, name);
      if (!['otel', 'registry', 'streams', 'testcontainers'].includes(name))
        assert.ok('snappy' in optionalDependencies!, name);
    }
  });

  void test("@moldau/otel uses the application's OpenTelemetry API, even an older one", () => {
    const manifest = readFileSync(join(project, 'node_modules/@moldau/otel/package.json'), 'utf8');
    const { dependencies, peerDependencies } = JSON.parse(manifest) as Record<string, Record<string, string>>;
    assert.deepEqual(dependencies, {});
    assert.equal(peerDependencies!['@opentelemetry/api'], '^1.3.0');
  });

  void test('each package reports an unsupported Node version', async () => {
    const libraries = PUBLISHED.filter((name) => name !== 'cli');
    const program = `${AS_OLD_NODE}
    for (const name of ${JSON.stringify(libraries)})
      try { require('@moldau/' + name); } catch (error) { console.log(error.message); }`;
    const output = await runCommand(process.execPath, ['--eval', program], { cwd: project });
    assert.deepEqual(
      output.match(/^.* needs Node.js .+; this is 20.1.0 /gm),
      libraries.map(
        (name) =>
          `@moldau/${name} needs Node.js ^22.${name === 'testcontainers' ? 22 : 15} || >=24; this is 20.1.0 `,
      ),
    );
  });

  void test('a CommonJS bundle from esbuild runs without node_modules', async () => {
    const esbuild = join(root, 'node_modules', '.bin', 'esbuild');
    const options = ['--bundle', '--platform=node', '--log-level=warning'];
    await assertBundleRuns('esbuild.cjs', (program, bundle) =>
      runCommand(esbuild, [program, ...options, `--outfile=${bundle}`]),
    );
  });

  void test('an ES module bundle from rollup runs without node_modules', { skip: IS_SHORT }, async () => {
    const rollup = join(project, 'node_modules', '.bin', 'rollup');
    const options = ['--plugin', 'node-resolve', '--inlineDynamicImports', '--no-treeshake', '--silent'];
    await assertBundleRuns('rollup.mjs', (program, bundle) =>
      runCommand(rollup, [program, ...options, '--file', bundle], { cwd: project, deadlineMs: TIMEOUT_MS }),
    );
  });

  void test("the serdes work with the CLI's registry on Node.js 22, and in a bundle", async (t) => {
    const node22 = NODE_VERSIONS[0]!.command;
    if (!existsSync(node22) && process.env.CI !== 'true') return t.skip('Node.js 22 is not installed');
    const registry = `127.0.0.1:${await freePort()}`;
    const listen = `127.0.0.1:${await freePort()}`;
    await background(t, join(project, 'node_modules', '.bin', 'moldau'), [
      'serve',
      '--data',
      join(directory, 'registry-data'),
      '--listen',
      listen,
      '--http',
      'off',
      '--schema-registry',
      registry,
      '--set',
      'group.initial.rebalance.delay.ms=0',
    ]);
    const program = join(project, 'schemas.js');
    const source = readFileSync(join(import.meta.dirname, 'schemas-program.ts'), 'utf8');
    writeFileSync(program, stripTypeScriptTypes(source));
    const bundle = join(mkdtempSync(join(directory, 'alone-')), 'schemas.cjs');
    await build({
      entryPoints: [program],
      outfile: bundle,
      bundle: true,
      platform: 'node',
      logLevel: 'error',
    });
    for (const file of [program, bundle])
      assert.equal(
        await runCommand(node22, [file, `http://${registry}`, listen], { deadlineMs: TIMEOUT_MS }),
        'Avro\nProtobuf\nJSON\n',
      );
  });

  void test('the CLI serves, administers, produces, consumes, traces and queries on Node.js 22', async (t) => {
    const moldau = join(project, 'node_modules', '.bin', 'moldau');
    assert.match(await runCommand(moldau, ['--help'], { cwd: project }), /serve/);
    const broker = await background(t, OLDEST_NODE, [
      moldau,
      'serve',
      '--listen',
      '127.0.0.1:0',
      '--http',
      'off',
    ]);
    const proxy = await background(t, OLDEST_NODE, [
      moldau,
      'trace',
      '--listen',
      '127.0.0.1:0',
      '--brokers',
      broker.address,
    ]);
    const run = (args: readonly string[], input?: string): Promise<string> =>
      runCommand(OLDEST_NODE, [moldau, ...args, '--brokers', proxy.address], { cwd: project, input });
    await run(['topics', 'create', 'greetings']);
    await run(['produce', 'greetings', '-z', 'snappy', '-q'], 'hello\nworld\n');
    assert.equal(await run(['consume', 'greetings', '--exit']), 'hello\nworld\n');
    await assert.rejects(
      run(['streams', 'describe', 'greetings']),
      /There is no @moldau\/streams application/,
    );
    symlinkSync(join(root, 'node_modules', '@duckdb'), join(project, 'node_modules', '@duckdb'), 'junction');
    assert.match(await run(['sql', '-o', 'csv', 'select count(*) as n from greetings']), /^n\s+2\s+$/);
    assert.doesNotMatch(broker.output(), /ExperimentalWarning/);
    assert.match(proxy.output(), /→ Produce .*greetings-0/);
    assert.doesNotMatch(proxy.output(), /cannot be decoded/);
  });
});

// These tests block the event loop, so they run alone. A process for each would warm up TypeScript again.
for (const name of PUBLISHED)
  void test(`publint and arethetypeswrong accept ${toNpmName(name)}`, async () => {
    await runCommand(process.execPath, [tool('publint'), 'run', tarballFile(name), '--strict'], {
      cwd: directory,
      deadlineMs: TIMEOUT_MS,
    });
    const attw = createRequire(join(toolsDirectory, 'package.json'))(
      '@arethetypeswrong/core',
    ) as TypesChecker;
    const tarball = new Uint8Array(readFileSync(tarballFile(name)));
    const { types, problems = [] } = await attw.checkPackage(attw.createPackageFromTarballData(tarball));
    assert.deepEqual(types, { kind: 'included' });
    // The server has only ES modules.
    const ignored = name === 'server' ? ['node10', 'node16-cjs'] : [];
    assert.deepEqual(
      problems.filter(({ resolutionKind = '' }) => !ignored.includes(resolutionKind)),
      [],
    );
  });

/**
 * Bundles `bundled-program.ts` and runs it from an empty directory. Also checks the error on an unsupported
 * Node version.
 */
async function assertBundleRuns(
  name: string,
  bundle: (program: string, bundled: string) => Promise<string>,
): Promise<void> {
  const program = join(project, `to-${name}.js`);
  const source = readFileSync(join(import.meta.dirname, 'bundled-program.ts'), 'utf8');
  writeFileSync(program, stripTypeScriptTypes(source));
  const emptyDirectory = mkdtempSync(join(directory, 'alone-'));
  const file = join(emptyDirectory, name);
  await bundle(program, file);
  assert.equal(
    await runCommand(process.execPath, [file], { cwd: emptyDirectory }),
    'none gzip snappy lz4 zstd',
  );
  const old = ['--import', `data:text/javascript,${AS_OLD_NODE}`, file];
  await assert.rejects(
    runCommand(process.execPath, old, { cwd: emptyDirectory }),
    /needs Node.js \^22.15 \|\| >=24; this is 20.1.0 /,
  );
}

interface Background {
  readonly address: string;
  readonly output: () => string;
}

/** Starts a process that runs until the test ends. Resolves once it prints an address. */
async function background(t: TestContext, command: string, args: readonly string[]): Promise<Background> {
  const child = spawn(command, args, { cwd: project, stdio: ['ignore', 'pipe', 'pipe'] });
  t.after(() => child.kill());
  let output = '';
  const address = await new Promise<string>((resolve, reject) => {
    const read = (chunk: Buffer): void => {
      output += chunk.toString();
      const found = /127\.0\.0\.1:[1-9]\d*/.exec(output);
      if (found !== null) resolve(found[0]);
    };
    child.stdout.on('data', read);
    child.stderr.on('data', read);
    child.once('error', reject);
    child.once('exit', () => reject(new Error(`the process exited: ${output}`)));
  });
  return { address, output: () => output };
}
