// Builds the benchmark's C programs.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rename } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { cacheDirectory } from '../test/harness/install-cache.ts';
import { run } from './child.ts';

/** Holds the C programs and libraries that the benchmarks build. */
export const CACHE = join(cacheDirectory, 'bench');
const BUILD_TIMEOUT_MS = 120_000;

/**
 * Compiles a source file unless its binary is cached, and returns the binary's path.
 * @param flags additional compiler arguments, such as libraries
 */
export async function buildProgram(source: string, flags: readonly string[] = []): Promise<string> {
  const hash = createHash('sha256').update(await readFile(source));
  const built = join(CACHE, `${basename(source, '.c')}-${hash.digest('hex').slice(0, 16)}`);
  if (existsSync(built)) return built;
  await mkdir(CACHE, { recursive: true });
  // A concurrent run must not execute a partly written binary.
  const partial = `${built}.${process.pid}`;
  await run(['cc', '-O2', '-Wall', '-pthread', '-o', partial, source, ...flags], {
    timeoutMs: BUILD_TIMEOUT_MS,
  });
  await rename(partial, built);
  return built;
}
