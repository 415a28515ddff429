// The archive with the data that one build has stored, `fixtures/COMMIT.tar.zst`:
//
//   contents.json           the names of the kinds of state that the build has written
//   node/data/              the data directory of a killed single node
//   node/backup/            its backup, encrypted with node/backup.key
//   node/plain-backup/      a backup without a key
//   node/files/             the files of its connectors and clients
//   node/external/          the source of its mirror, the databases of its sinks, and a node with --secure
//   cluster/dump.sql        the database of a killed cluster
//   cluster/bucket/         its objects
//   cluster/...             data/, files/ and external/, as for the single node
//   standby/standby/data/   the data directory of a killed standby
//   standby/primary/data/   that of its killed primary
//
// fixture-index.ts says which of these parts an archive has.
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { extract } from 'tar';
import { runCommand } from '../../../../harness/run-command.ts';
import { findPsql } from '../../../../harness/services.ts';
import type { Deployment } from '../deployment.ts';

export const CONTENTS_FILE = 'contents.json';
/** These lines of a dump depend on the version of pg_dump. An older psql or server rejects them. */
const UNPORTABLE_LINE = /^(?:\\(?:un)?restrict |SET transaction_timeout |-- Dumped ).*\n/gm;

export function archivePath(commit: string): string {
  return join(import.meta.dirname, 'fixtures', `${commit}.tar.zst`);
}

/** Extracts these paths of the archive. Resolves to the names of the kinds of state in it. */
export async function extractArchive(commit: string, cwd: string, paths: string[]): Promise<string[]> {
  // The preallocated files of a data directory have only zeros, so they exceed tar's default ratio.
  const options = { file: archivePath(commit), cwd, strict: true, maxDecompressionRatio: 100_000 };
  await extract(options, [CONTENTS_FILE, ...paths]);
  return JSON.parse(readFileSync(join(cwd, CONTENTS_FILE), 'utf8')) as string[];
}

/** Returns the paths of all files below a directory, relative to it. */
export function listFiles(cwd: string): string[] {
  return readdirSync(cwd, { recursive: true, encoding: 'utf8' })
    .filter((path) => statSync(join(cwd, path)).isFile())
    .toSorted();
}

/** Copies the objects whose keys start with `prefix` to files, which are named by the rest of the key. */
export async function downloadObjects(deployment: Deployment, prefix: string, to: string): Promise<void> {
  const bucket = await deployment.openBucket();
  try {
    for (const { key } of await bucket.list(prefix)) {
      const path = join(to, key.slice(prefix.length));
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, await bucket.get(key));
    }
  } finally {
    bucket.close();
  }
}

export async function uploadObjects(deployment: Deployment, from: string): Promise<void> {
  const bucket = await deployment.openBucket();
  try {
    for (const key of listFiles(from)) await bucket.put(key, [readFileSync(join(from, key))]);
  } finally {
    bucket.close();
  }
}

/** Unlike the custom format, plain SQL needs no pg_restore that is as new as this pg_dump. */
export async function dumpDatabase(url: string, file: string): Promise<void> {
  const dump = await runCommand('pg_dump', ['--no-owner', '--no-privileges', url]);
  writeFileSync(file, dump.replaceAll(UNPORTABLE_LINE, ''));
}

export async function restoreDatabase(url: string, file: string): Promise<void> {
  await runCommand(findPsql(), ['-Xq1', '-v', 'ON_ERROR_STOP=1', '-d', url, '-f', file]);
}
