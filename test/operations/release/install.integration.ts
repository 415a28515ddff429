// Installs Moldau from a git URL and from tarballs, with the defaults of the newest npm and a registry that
// has no package of Moldau. In an empty directory, a click must reach the archive, and SQL must count it.
import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test, type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import manifest from '../../../package.json' with { type: 'json' };
import { root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';
import { type NpmRegistry, startNpmRegistry, UserMachine } from './npm-registry.ts';
import { IS_SHORT, OLDEST_NODE, tarballFile, TIMEOUT_MS, VERSION } from './release-files.ts';
import { archiveClick, assertOnlyTarballs, writeFiles } from './user-steps.ts';

const PROJECT_FILE = `name: shop
topics:
  clicks: {}
connectors:
  collect: { connector.class: http, topic: clicks }
  archive: { connector.class: archive, topics: clicks, commit.interval.ms: 1s }
`;
const READER = `import { connect, string, topic } from 'moldau';

const clicks = topic('clicks', { value: string() });
const kafka = connect({ brokers: [process.argv[2]!] });
for await (const click of kafka.consumer({ group: 'reader', topics: [clicks], from: 'earliest' })) {
  // @ts-expect-error Without the client's types, the value would have any property.
  void click.value.page;
  console.log(click.value);
  break;
}
await kafka.close();
`;
const AS_OLD_NODE = `Object.defineProperty(process, 'versions', { value: { ...process.versions, node: '20.1.0' } });`;

const longTest = IS_SHORT ? () => {} : test;
const directory = realpathSync(mkdtempSync(join(tmpdir(), 'moldau-install-')));
const repository = join(directory, 'moldau.git');
const url = `git+${pathToFileURL(repository).href}`;
let registry: NpmRegistry;
let user: UserMachine;
let commit: string;

before(async () => {
  registry = await startNpmRegistry(directory);
  user = new UserMachine(directory, registry, process.execPath, { hasNewestNpm: true });
  // A new repository has the uncommitted changes too.
  const git = (...args: string[]): Promise<string> =>
    runCommand('git', [`--git-dir=${repository}`, `--work-tree=${root}`, ...args], { cwd: root });
  await runCommand('git', ['init', '--bare', repository]);
  await git('add', '.');
  await git(
    '-c',
    'user.name=test',
    '-c',
    'user.email=test@example.org',
    'commit',
    '--no-gpg-sign',
    '-m',
    'test',
  );
  commit = await git('rev-parse', 'HEAD');
});

after(async () => {
  await registry.stop();
  rmSync(directory, { recursive: true, force: true });
});

void test('a git URL gives a built command and the client', async (t) => {
  await install(t, 'from-git', `--allow-git=root ${url}`);
  const modules = join(user.home, 'from-git/node_modules');
  assert.ok(existsSync(join(modules, 'moldau/built')), 'npm has not run the prepare script');
  assert.ok(!existsSync(join(modules, 'moldau/packages')), 'the sources are installed');
  assert.ok(!existsSync(join(modules, '.bin/node')), "the project's scripts would run on another Node.js");
  assert.equal(
    await user.run('from-git/node_modules/.bin/moldau --version 2>&1'),
    `${VERSION} (commit ${commit.slice(0, 12)})\n`,
  );
  await assertMainJobRuns(t, 'from-git');

  await t.test('the command runs on the oldest Node.js, and says what an older one needs', async () => {
    const moldau = join(modules, '.bin/moldau');
    assert.ok((await runCommand(OLDEST_NODE, [moldau, '--version'])).startsWith(VERSION));
    await assert.rejects(
      runCommand(process.execPath, ['--import', `data:text/javascript,${AS_OLD_NODE}`, moldau, 'init']),
      /Node\.js 22\.15 or newer is required.* is version 20\.1\.0/,
    );
  });

  await t.test('its init creates a project that needs neither the URL nor a published package', async (t) => {
    await user.run('from-git/node_modules/.bin/moldau init shop');
    await assertProjectRuns(t, user, 'shop');
  });
});

void test('the tarball of `npm pack` builds itself at its first command, with no install script', async (t) => {
  await user.run(`git clone --quiet '${repository}' clone; cd clone; npm pack`);
  await install(t, 'from-tarball', `--ignore-scripts ../clone/moldau-${VERSION}.tgz`);
  const version = 'cd from-tarball; node_modules/.bin/moldau --version';
  const output = await user.run(`${version} 2>notes`);
  assert.equal(output, `${VERSION} (commit unknown)\n`);
  assert.match(readFileSync(join(user.home, 'from-tarball/notes'), 'utf8'), /Building it once/);
  assert.equal(await user.run(`${version} 2>&1`), output);
  await assertMainJobRuns(t, 'from-tarball');
});

void longTest("the release's tarball of the CLI gives the command and the client", async (t) => {
  const duckDb = `@duckdb/node-api@${manifest.devDependencies['@duckdb/node-api']}`;
  await install(t, 'from-release', `'${tarballFile('cli')}' ${duckDb}`);
  await assertMainJobRuns(t, 'from-release');
});

void longTest(
  "npx creates a project from a git URL, with this machine's npm on the oldest Node.js",
  async (t) => {
    const other = new UserMachine(directory, registry, OLDEST_NODE);
    await other.run(`npx --yes --allow-git=root ${url} init shop`);
    await assertProjectRuns(t, other, 'shop');
  },
);

async function install(t: TestContext, project: string, args: string): Promise<void> {
  const startedAt = performance.now();
  await user.run(`mkdir ${project}; cd ${project}; npm install ${args}`);
  t.diagnostic(`The installation took ${Math.round((performance.now() - startedAt) / 1000)} s.`);
}

async function assertMainJobRuns(t: TestContext, project: string): Promise<void> {
  const cwd = join(user.home, project);
  writeFiles(cwd, { 'moldau.yaml': PROJECT_FILE, 'reader.mts': READER });
  const broker = await archiveClick(t, user, project, 'npx moldau dev');
  await assertSqlCounts(user, project, broker);
  assert.match(await user.run(`cd ${project}; node reader.mts ${broker}`), /checkout/);
  assert.equal(await user.run(`cd ${project}; node -p "typeof require('moldau').connect"`), 'function\n');
  assert.ok(existsSync(join(cwd, 'node_modules/moldau/moldau.schema.json')));
  const types = ['--types', 'node', '--typeRoots', join(root, 'node_modules/@types')];
  const options = ['--singleThreaded', '--noEmit', '--strict', '--module', 'nodenext', ...types];
  await runCommand(join(root, 'node_modules/.bin/tsc'), [...options, 'reader.mts'], {
    cwd,
    deadlineMs: TIMEOUT_MS,
  });
}

async function assertProjectRuns(t: TestContext, owner: UserMachine, project: string): Promise<void> {
  assertOnlyTarballs(join(owner.home, project));
  assert.match(await owner.run(`cd ${project}; npm test`), /pass 1/);
  await assertSqlCounts(owner, project, await archiveClick(t, owner, project, 'npm run dev'));
}

async function assertSqlCounts(owner: UserMachine, project: string, broker: string): Promise<void> {
  const query = 'select page, count(*) as n from archive(clicks) group by all';
  assert.match(
    await owner.run(`cd ${project}; npx moldau sql --brokers ${broker} -o csv '${query}'`),
    /^page,n\s+\/checkout,1\s+$/,
  );
}
