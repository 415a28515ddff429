// Publishes the release to a local npm registry, and follows a user from `moldau init` to a click in the
// archive. The short form runs the first combination only.
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { root } from '../../harness/install-cache.ts';
import { type NpmRegistry, startNpmRegistry, UserMachine } from './npm-registry.ts';
import { IS_SHORT, NODE_VERSIONS, OLDEST_NODE, PLATFORM, releaseFile, VERSION } from './release-files.ts';
import { archiveClick, assertOnlyTarballs, start, writeFiles } from './user-steps.ts';

const longTest = IS_SHORT ? () => {} : test;
const directory = realpathSync(mkdtempSync(join(tmpdir(), 'moldau-init-')));
let registry: NpmRegistry;

const publish = (files: string): Promise<string> =>
  new UserMachine(directory, registry, process.execPath).run(
    `node '${root}/tools/release/publish.ts' '${files}' --registry ${registry.url}`,
  );

before(async () => {
  registry = await startNpmRegistry(directory);
  assert.ok((await publish(releaseFile(''))).endsWith(`\nmoldau@${VERSION} is published\n`));
});

after(async () => {
  await registry.stop();
  rmSync(directory, { recursive: true, force: true });
});

for (const [manager, download] of Object.entries({ pnpm: 'pnpm dlx', npm: 'npx --yes' }))
  for (const { version, command } of NODE_VERSIONS.slice(0, 2))
    void (manager === 'pnpm' && command === OLDEST_NODE ? test : longTest)(
      `a new project passes its test and handles a click, with ${manager} on Node.js ${version}`,
      async (t) => {
        const user = new UserMachine(directory, registry, command);
        const startedAt = performance.now();
        assert.match(
          await user.run(`${download} moldau init shop 2>&1`),
          new RegExp(`^  ${manager} run dev `, 'm'),
        );
        assert.match(await user.run(`cd shop; ${manager} test`), /pass 1/);
        await archiveClick(t, user, 'shop', `${manager} run dev`);
        t.diagnostic(`The click was archived after ${Math.round((performance.now() - startedAt) / 1000)} s.`);
        await start(t, user, `cd shop; ${manager} start`, /^Sending \{ to: 'ada'/);
      },
    );

const APPLICATION = { name: 'api', type: 'commonjs', scripts: { dev: 'node server.js' } };
const WORKSPACE = JSON.stringify({ name: 'company', private: true, workspaces: ['apps/*'] });
const EXISTING_PROJECTS = [
  { name: 'npm', manager: 'npm', lockFile: 'package-lock.json' },
  { name: 'pnpm', manager: 'pnpm', lockFile: 'pnpm-lock.yaml' },
  { name: 'Yarn 1', manager: 'yarn', lockFile: 'yarn.lock', yarn: 'yarn' },
  { name: 'Yarn 4', manager: 'yarn', lockFile: 'yarn.lock' },
  { name: 'Bun', manager: 'bun', lockFile: 'bun.lock' },
];

void describe('other projects and sources', { concurrency: 4 }, () => {
  for (const { name, manager, lockFile, yarn } of EXISTING_PROJECTS)
    void longTest(`a CommonJS project in a workspace of ${name} gets Moldau from npx`, async (t) => {
      const user = new UserMachine(directory, registry, OLDEST_NODE, { yarn });
      writeFiles(join(user.home, 'company'), {
        'package.json': WORKSPACE,
        ...(manager === 'pnpm' && { 'pnpm-workspace.yaml': 'packages: [apps/*]\n' }),
        'apps/api/package.json': JSON.stringify({ ...APPLICATION, version: '1.0.0' }),
      });
      await user.run(`cd company; unset CI; ${manager} install`);
      await user.run('cd company/apps/api; npx --yes moldau init');
      assert.equal(await user.run(`cd company; grep -l @moldau/client *lock*`), `${lockFile}\n`);
      await assertClientWorks(user, 'company/apps/api', name === 'Yarn 4' ? 'yarn node' : 'node');
      const broker = await archiveClick(t, user, 'company/apps/api', `${manager} run moldau:dev`);
      if (name === 'Yarn 4')
        await assert.rejects(
          user.run(`cd company/apps/api; yarn moldau sql --brokers ${broker} "select 1"`),
          /nodeLinker/,
        );
    });

  void longTest("the archive's init installs no package of Moldau from a registry", async (t) => {
    const user = new UserMachine(directory, registry, OLDEST_NODE);
    const name = `moldau-${VERSION}-${PLATFORM}`;
    await user.run(
      `tar -xzf '${releaseFile(`${name}.tar.gz`)}'; ${name}/bin/moldau init shop; rm -r ${name}`,
    );
    assertOnlyTarballs(join(user.home, 'shop'));
    assert.match(await user.run('cd shop; npm test'), /pass 1/);
    await archiveClick(t, user, 'shop', 'npm run dev');
    await assert.rejects(user.run('shop/node_modules/.bin/moldau init other'), /is not from a registry/);
  });

  void longTest("a clone's init builds tarballs for an existing project", async () => {
    const user = new UserMachine(directory, registry, OLDEST_NODE);
    writeFiles(user.home, { 'api/package.json': JSON.stringify(APPLICATION) });
    await user.run(`npm --prefix '${root}' run moldau -- init "$HOME/api"`);
    assertOnlyTarballs(join(user.home, 'api'));
    await assertClientWorks(user, 'api', 'node');
  });

  void longTest('Yarn 4 asks no registry for the packages of a project that links to a clone', async () => {
    const user = new UserMachine(directory, registry, process.execPath);
    await user.run(`node '${root}/packages/apps/cli/src/main.ts' init --no-install shop`);
    const command = 'cd shop; touch yarn.lock; yarn npm info @moldau/client --fields version';
    await assert.rejects(user.run(command));
    assert.match(await user.run(`rm shop/.yarnrc.yml; ${command}`), /version/);
  });

  void longTest('publishing can be repeated, but not with other files', async () => {
    assert.doesNotMatch(await publish(releaseFile('')), /is published/);
    const user = new UserMachine(directory, registry, process.execPath);
    const cli = `moldau-cli-${VERSION}.tgz`;
    cpSync(releaseFile(cli), join(user.home, cli));
    await user.run(`shasum -a 256 ${cli} >SHA256SUMS; tar -xzf ${cli}; tar -czf ${cli} package/package.json`);
    await assert.rejects(publish(user.home), /differs from its checksum/);
    await user.run(`shasum -a 256 ${cli} >SHA256SUMS`);
    await assert.rejects(publish(user.home), /already has moldau@.*, with other contents/);
    const chart = `moldau-oci/moldau-${VERSION}.tgz`;
    cpSync(releaseFile(cli), join(user.home, cli));
    writeFiles(user.home, { [chart]: 'chart' });
    await user.run(`shasum -a 256 ${cli} >SHA256SUMS`);
    await assert.rejects(publish(user.home), /moldau-oci\/.* has no checksum/);
    await user.run(`shasum -a 256 ${chart} >>SHA256SUMS`);
    assert.equal(await publish(user.home), `moldau@${VERSION} was already published\n`);
  });
});

async function assertClientWorks(user: UserMachine, project: string, node: string): Promise<void> {
  writeFiles(join(user.home, project), {
    'check.js': `require('@moldau/testing').startBroker().then(async (broker) => {
      const kafka = require('@moldau/client').connect(broker.connection);
      console.log('offset', (await kafka.producer().send('orders', { value: 'o-1' })).offset);
      await kafka.close();
      await broker.close();
    });`,
  });
  assert.match(await user.run(`cd ${project}; ${node} check.js`), /^offset 0$/m);
}
