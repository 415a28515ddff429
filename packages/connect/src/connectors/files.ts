// Sink `files`: an archive in a folder of this machine, or of a file system that is mounted here.

import { NodeDisk } from '@moldau/runtime/node/node-disk.ts';
import { resolve } from 'node:path';
import { randomUUID } from 'node:crypto';
import { Archive } from '../archive/archive.ts';
import {
  ARCHIVE_SETTINGS,
  ARCHIVE_WITHOUT_EFFECT,
  archivePlan,
  archiveProblems,
} from '../archive/archive-settings.ts';
import { FolderStore } from '../archive/folder-store.ts';
import { defineSink } from '../connector.ts';
import { text, writablePath } from '../settings/setting.ts';

export const files = defineSink({
  name: 'files',
  knowsOffsets: true,
  doc: 'keeps records in files of a folder, each exactly once',
  settings: { folder: writablePath(text('the directory that holds the files')), ...ARCHIVE_SETTINGS },
  withoutEffect: ARCHIVE_WITHOUT_EFFECT,
  check: archiveProblems,
  batchSize: (settings) => Math.min(1000, settings['flush.size']),
  async open({ settings, clock, random }) {
    const disk = new NodeDisk();
    const folder = resolve(settings.folder);
    const store = new FolderStore(disk, folder);
    return new Archive({
      store: () => store,
      // On the same disk: a finished file only gets another name.
      stagingParent: `${folder}/_moldau/staging`,
      disk,
      clock,
      newId: randomUUID,
      ...(await archivePlan(settings, random)),
    });
  },
});
