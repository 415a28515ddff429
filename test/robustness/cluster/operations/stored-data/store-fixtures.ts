// `npm run release:fixtures`: stores the data of the current commit, which all later builds must read.
//
// Invariants:
// - A fixture is named after the commit that has written it, so the product has no uncommitted change.
// - An existing fixture is never replaced.
import { existsSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { root } from '../../../../harness/install-cache.ts';
import { runCommand } from '../../../../harness/run-command.ts';
import { archivePath } from './fixture-archive.ts';
import { FIXTURE_INDEX, type FixtureIndex, INDEX_FILE } from './fixture-index.ts';
import { listMigrations, STORED_FORMATS } from './stored-formats.ts';
import { writeFixture } from './write-fixture.ts';

function fail(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(1);
}

const git = async (...args: string[]) => (await runCommand('git', args, { cwd: root })).trim();
if ((await git('status', '--porcelain', 'packages')) !== '')
  fail('A fixture is named after the commit that has written it. Commit your changes in packages/ first.');
const commit = await git('rev-parse', '--short=9', 'HEAD');
const file = archivePath(commit);
if (existsSync(file)) fail(`${relative(root, file)} already exists. Later builds must read it as it is.`);

await writeFixture(file);
const index: FixtureIndex = {
  fixtures: [
    ...FIXTURE_INDEX.fixtures,
    { commit, parts: ['directory', 'cluster', 'backup', 'plain-backup'], formats: STORED_FORMATS },
  ],
  migrations: listMigrations(),
};
writeFileSync(INDEX_FILE, JSON.stringify(index, null, 2));
await runCommand(join(root, 'node_modules/.bin/oxfmt'), [INDEX_FILE], { cwd: root });
process.stdout.write(`Commit ${relative(root, file)} and ${relative(root, INDEX_FILE)}.\n`);
// The clients with the open transactions would keep the process alive.
process.exit();
