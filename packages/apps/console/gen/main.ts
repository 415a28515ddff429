// Builds the console's web assets for a source checkout, unless they are cached, and prints their directory.
//
// Invariant: the directory appears atomically, because several brokers may run this program concurrently.
import { createHash } from 'node:crypto';
import { existsSync, globSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { buildWeb, REPOSITORY_ROOT, WEB_SOURCES } from './build-web.ts';

const inputs = [
  join(REPOSITORY_ROOT, 'package-lock.json'),
  ...globSync(['**/*.*', '../gen/*.ts', '../src/**/*.ts', '../../sql/src/{result-format,sql-text}.ts'], {
    cwd: WEB_SOURCES,
  })
    .sort()
    .map((file) => join(WEB_SOURCES, file)),
];
const hash = createHash('sha256');
for (const file of inputs) hash.update(readFileSync(file));
const directory = join(
  REPOSITORY_ROOT,
  'node_modules/.cache/moldau-console',
  hash.digest('hex').slice(0, 16),
);

if (!existsSync(directory)) {
  const unfinished = `${directory}.${process.pid}`;
  try {
    await buildWeb(unfinished);
    renameSync(unfinished, directory);
  } catch (error) {
    rmSync(unfinished, { recursive: true, force: true });
    // Another process may have finished the same build first.
    if (!existsSync(directory)) throw error;
  }
}
process.stdout.write(`${directory}\n`);
