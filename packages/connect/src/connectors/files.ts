// Sink `files`: writes an archive to a local or mounted directory.

import { NodeDisk } from '@moldau/runtime/node/node-disk.ts';
import { resolve } from 'node:path';
import { randomUUID } from 'node:crypto';
import { Archive } from '../archive/archive.ts';
import { archivePlan } from '../archive/archive-plan.ts';
import { ARCHIVE_SETTINGS, ARCHIVE_SINK } from '../archive/archive-settings.ts';
import { FolderStore } from '../archive/folder-store.ts';
import { defineSink } from '../connector.ts';
import { text, writablePath } from '../settings/setting.ts';

export const files = defineSink({
  name: 'files',
  ...ARCHIVE_SINK,
  doc: 'writes records to files in a directory, exactly once',
  settings: { folder: writablePath(text('the directory that holds the files')), ...ARCHIVE_SETTINGS },
  async open({ settings, clock, random }) {
    const disk = new NodeDisk();
    const folder = resolve(settings.folder);
    const store = new FolderStore(disk, folder);
    return new Archive({
      store: () => store,
      // Stage on the same file system, so that publishing a file is a rename.
      stagingParent: `${folder}/_moldau/staging`,
      disk,
      clock,
      newId: randomUUID,
      ...(await archivePlan(settings, { clock, random })),
    });
  },
});
