// Gives a load free memory pages that have just been used.
//
// A virtual machine can return its free pages to the host within a second. The first write to such a page
// costs about 2 CPU s/GB, instead of 0.4. A server's CPU time would then depend on which pages the kernel
// happens to give to the page cache. Anonymous memory is no substitute for the files that this module writes,
// because its small pages are rarely reused for the page cache.
//
// Invariants: the memory is touched before the measurement, and freed just ahead of the load's writes.
import { closeSync, openSync, readFileSync, unlinkSync, writeSync } from 'node:fs';
import { join } from 'node:path';

const FILE_BYTES = 16 * 2 ** 20;
const BLOCK = new Uint8Array(2 ** 20);
/** This much is free beyond what the load has used. */
const LEAD_BYTES = 48 * 2 ** 20;
const POLL_MS = 20;

/**
 * Fills `bytes` of page cache with files in `directory`, which are never synced. Returns a function that runs
 * a load, and frees a file whenever the page cache has grown by its size.
 */
export function warmPages(directory: string, bytes: number): <T>(load: () => Promise<T>) => Promise<T> {
  const files = Array.from({ length: Math.ceil((bytes + LEAD_BYTES) / FILE_BYTES) }, () => {
    const path = join(directory, 'warm-pages');
    const file = openSync(path, 'w');
    unlinkSync(path);
    for (let written = 0; written < FILE_BYTES;) written += writeSync(file, BLOCK);
    return file;
  });
  return async (load) => {
    let previous = cachedBytes();
    let missing = LEAD_BYTES;
    const free = (): void => {
      const cached = cachedBytes();
      // The machine can also drop other pages from the cache.
      missing += Math.max(0, cached - previous);
      for (previous = cached; missing > 0 && files.length > 0; missing -= FILE_BYTES) {
        closeSync(files.pop()!);
        previous -= FILE_BYTES;
      }
    };
    free();
    const timer = setInterval(free, POLL_MS);
    try {
      return await load();
    } finally {
      clearInterval(timer);
      for (const file of files) closeSync(file);
    }
  };
}

function cachedBytes(): number {
  return 1024 * Number(/^Cached: +(\d+)/m.exec(readFileSync('/proc/meminfo', 'latin1'))![1]);
}
