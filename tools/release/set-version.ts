// `npm run release:version`: the steps of docs/internals/releasing.md that involve the version.
//
// Invariant: no file is written unless all checks have passed.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findFiles } from '../find-files.ts';
import { INSTALLATION_PAGES, toPublishedPage } from './published-pages.ts';
import {
  readChangelogSection,
  releaseChangelog,
  replaceVersion,
  VERSION_PATTERN,
  VERSIONED_FILES,
} from './versions.ts';

const USAGE = `usage: npm run release:version -- COMMAND

  VERSION       set the version in all packages, the chart, the deploy files, the docs and the changelog
  --notes TAG   check that TAG is v plus the current version, and print its release notes
  --record TAG  record TAG as the previous release, from which the tests upgrade; the first
                time, also change the installation instructions from a clone to npm`;

const PREVIOUS_RELEASE_FILE = 'tools/release/previous-release.json';

const root = join(import.meta.dirname, '..', '..');
const read = (file: string): string => readFileSync(join(root, file), 'utf8');
const parseVersion = (json: string): string => (JSON.parse(json) as { version: string }).version;
const git = (...args: string[]): string => execFileSync('git', args, { cwd: root, encoding: 'utf8' }).trim();
const isPrerelease = (version: string): boolean => version.includes('-');

const current = parseVersion(read('package.json'));

function setVersion(version: string): void {
  // The current version gets its date only when it is about to be tagged.
  if (read('CHANGELOG.md').includes(`\n## ${version} `))
    throw new Error(`The changelog already has ${version}.`);
  if (version !== current && !isPrerelease(current) && parseVersion(read(PREVIOUS_RELEASE_FILE)) !== current)
    throw new Error(
      `${current} is not recorded as the previous release. Run: npm run release:version -- --record v${current}`,
    );
  const changes = new Map<string, string>();
  for (const file of findFiles(root, ...VERSIONED_FILES))
    changes.set(file, replaceVersion(file, read(file), current, version));
  // A prerelease leaves the entries under "Unreleased", so that the final release lists all of them.
  if (!isPrerelease(version)) {
    const today = new Date().toISOString().slice(0, 10);
    changes.set('CHANGELOG.md', releaseChangelog(read('CHANGELOG.md'), version, today));
  }
  writeChanges(changes);
}

function printNotes(tag: string): void {
  if (tag !== `v${current}`)
    throw new Error(`The tag is ${tag}, but package.json has version ${current}. Set the version first.`);
  const section = isPrerelease(current) ? 'Unreleased' : current;
  process.stdout.write(readChangelogSection(read('CHANGELOG.md'), section));
}

function recordRelease(tag: string): void {
  const commit = git('rev-parse', '--verify', `${tag}^{commit}`);
  const version = parseVersion(git('show', `${commit}:package.json`));
  const changes = new Map([
    [PREVIOUS_RELEASE_FILE, `${JSON.stringify({ version, commit }, undefined, 2)}\n`],
  ]);
  if ((JSON.parse(read(PREVIOUS_RELEASE_FILE)) as { version: unknown }).version === null)
    for (const file of findFiles(root, ...INSTALLATION_PAGES))
      changes.set(file, toPublishedPage(file, read(file)));
  writeChanges(changes);
}

function writeChanges(changes: ReadonlyMap<string, string>): void {
  for (const [file, text] of changes) {
    if (text === read(file)) continue;
    writeFileSync(join(root, file), text);
    process.stdout.write(`${file}\n`);
  }
}

const [first = '', second, ...rest] = process.argv.slice(2);
try {
  if (second === undefined && VERSION_PATTERN.test(first)) setVersion(first);
  else if (second === undefined || rest.length > 0) throw new Error(USAGE);
  else if (first === '--notes') printNotes(second);
  else if (first === '--record') recordRelease(second);
  else throw new Error(USAGE);
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`);
  process.exitCode = 1;
}
