// Sink `files`: writes records to files in a local or mounted directory.

import { access, constants } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { randomUUID } from 'node:crypto';
import { ArchiveDisk } from '../toolkit/allowed-files.ts';
import { Archive } from '../archive/archive.ts';
import { createArchivePlan } from '../archive/archive-plan.ts';
import { ARCHIVE_CONFIG_DEF, ARCHIVE_SINK } from '../archive/archive-config.ts';
import { DirectoryStore } from '../archive/file-store.ts';
import { ConnectorFailure, defineSink } from '../api/connector.ts';
import { nonEmptyString, writablePath } from '../config/config-def.ts';

export const files = defineSink({
  name: 'files',
  ...ARCHIVE_SINK,
  doc: 'writes records to files in a directory, exactly once',
  configDef: {
    directory: writablePath(nonEmptyString('the directory that holds the files')),
    ...ARCHIVE_CONFIG_DEF,
  },
  supportsDryRun: true,
  async open({ config, clock, random, dryRun, allowedPaths, input }) {
    const directory = resolve(config.directory);
    const disk = new ArchiveDisk(directory, allowedPaths);
    if (dryRun !== undefined) await requireWritable(directory);
    const store = new DirectoryStore(disk, directory);
    return new Archive({
      store: () => store,
      // Build the files on the same file system as their destination, so that publishing a file is a rename.
      stagingParent: `${directory}/_moldau/staging`,
      disk,
      clock,
      newId: randomUUID,
      ...(await createArchivePlan(config, { clock, random, input })),
    });
  },
});

/** Checks that the directory is writable, or can be created. */
async function requireWritable(directory: string): Promise<void> {
  try {
    // With the trailing slash, a regular file is an error.
    await access(`${directory}/`, constants.W_OK | constants.X_OK);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return requireWritable(dirname(directory));
    throw new ConnectorFailure('The worker cannot write to "directory"', { cause });
  }
}
