// A deliberately broken disk for simulations.
import type { Disk, DiskFile } from '@moldau/runtime';

/**
 * Wraps a disk so that one method of some files skips the sync. Used to verify that simulations detect lost
 * records.
 */
export function withoutSync(
  disk: Disk,
  method: 'writeDurably' | 'sync' = 'writeDurably',
  paths = /^\/data\/logs\//,
): Disk {
  return new Proxy(disk, {
    get(target, property) {
      const value = Reflect.get(target, property) as unknown;
      if (property !== 'open')
        return typeof value === 'function' ? (value as (...args: unknown[]) => unknown).bind(target) : value;
      return async (...args: Parameters<Disk['open']>): Promise<DiskFile> => {
        const file = await target.open(...args);
        if (!paths.test(file.path)) return file;
        if (method === 'sync') file.sync = async () => {};
        else file.writeDurably = (buffers, position) => file.write(buffers, position);
        return file;
      };
    },
  });
}
