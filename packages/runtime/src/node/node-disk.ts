// Implements Disk with node:fs.
//
// Invariants:
// - Every failure is a DiskError.
// - Directories are synced on every platform that supports it. Windows does not, but NTFS journals directory
//   entries.

import fs from 'node:fs';

import type { Disk, DiskEntry, DiskFile, DiskLock, OpenOptions } from '../disk.ts';
import { diskCall, diskError, getErrno } from './disk-call.ts';
import { NodeFile } from './node-file.ts';
import { acquireNodeLock, acquireSharedNodeLock } from './node-lock.ts';

const OPEN_FLAGS: Readonly<Record<OpenOptions['mode'], number>> = {
  read: fs.constants.O_RDONLY,
  write: fs.constants.O_RDWR,
  create: fs.constants.O_RDWR | fs.constants.O_CREAT,
};

const OWNER_ONLY = 0o600;
const DEFAULT_MODE = 0o666;

export class NodeDisk implements Disk {
  async open(path: string, options: OpenOptions): Promise<DiskFile> {
    const flags = OPEN_FLAGS[options.mode];
    const mode = options.ownerOnly === true ? OWNER_ONLY : DEFAULT_MODE;
    const fd = await diskCall<number>(path, 'open', (done) => fs.open(path, flags, mode, done));
    // An existing file keeps its mode on open. A failure is ignored because some volumes (SMB, FAT) have no
    // modes, and a file of another owner cannot be changed.
    if (options.ownerOnly === true) await new Promise((resolve) => fs.fchmod(fd, mode, resolve));
    return new NodeFile(path, fd, options.mode === 'read' ? 'read' : 'write');
  }

  async makeDirectory(path: string): Promise<void> {
    await diskCall(path, 'create the directory', (done) => fs.mkdir(path, { recursive: true }, done));
  }

  async list(path: string): Promise<DiskEntry[]> {
    const entries = await diskCall<fs.Dirent[]>(path, 'list', (done) => {
      fs.readdir(path, { withFileTypes: true }, done);
    });
    return entries.map((entry) => ({ name: entry.name, kind: getEntryKind(entry) }));
  }

  async exists(path: string): Promise<boolean> {
    try {
      await diskCall(path, 'stat', (done) => fs.stat(path, done));
      return true;
    } catch (error) {
      const errno = getErrno((error as Error).cause);
      if (errno === 'ENOENT' || errno === 'ENOTDIR') {
        return false;
      }
      throw error;
    }
  }

  async fileSize(path: string): Promise<number> {
    return (await diskCall<fs.Stats>(path, 'stat', (done) => fs.stat(path, done))).size;
  }

  async rename(from: string, to: string): Promise<void> {
    await diskCall(from, `rename to ${to}:`, (done) =>
      fs.rename(from, to, (error) => done(error, undefined)),
    );
  }

  async link(from: string, to: string): Promise<void> {
    await diskCall(from, `link as ${to}:`, (done) => fs.link(from, to, (error) => done(error, undefined)));
  }

  async remove(path: string): Promise<void> {
    try {
      await diskCall(path, 'remove', (done) => fs.unlink(path, (error) => done(error, undefined)));
    } catch (error) {
      if (getErrno((error as Error).cause) !== 'ENOENT') {
        throw error;
      }
    }
  }

  async removeTree(path: string): Promise<void> {
    await diskCall(path, 'remove', (done) => {
      fs.rm(path, { recursive: true, force: true, maxRetries: 3 }, (error) => done(error, undefined));
    });
  }

  async syncDirectory(path: string): Promise<void> {
    if (process.platform === 'win32') {
      return;
    }
    const fd = await diskCall<number>(path, 'open', (done) => fs.open(path, fs.constants.O_RDONLY, done));
    try {
      await diskCall(path, 'sync', (done) => fs.fsync(fd, (error) => done(error ?? null, undefined)));
    } finally {
      await diskCall(path, 'close', (done) => fs.close(fd, (error) => done(error ?? null, undefined)));
    }
  }

  async space(path: string): Promise<{ free: number; total: number }> {
    const stats = await diskCall<fs.StatsFs>(path, 'get the free space of', (done) => fs.statfs(path, done));
    // `bavail` excludes the blocks reserved for the superuser.
    return { free: stats.bavail * stats.bsize, total: stats.blocks * stats.bsize };
  }

  async lock(path: string, options?: { readonly timeoutMs?: number }): Promise<DiskLock> {
    try {
      return await acquireNodeLock(path, options?.timeoutMs);
    } catch (error) {
      throw diskError(path, 'lock', error);
    }
  }

  async lockShared(path: string): Promise<DiskLock> {
    try {
      return await acquireSharedNodeLock(path);
    } catch (error) {
      throw diskError(path, 'lock', error);
    }
  }
}

function getEntryKind(entry: fs.Dirent): DiskEntry['kind'] {
  if (entry.isFile()) {
    return 'file';
  }
  return entry.isDirectory() ? 'directory' : 'other';
}
