// Measures the machine's background load just before each scenario, while no benchmark process is running. On
// two cores, any other program takes CPU time from the server or the load generator and invalidates the
// result.
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';

const SAMPLE_MS = 500;

/** Background load above this many cores invalidates a run. */
export const NOISY_CORES = 0.2;

/** Parses the `cpu` line of /proc/stat. `idle` includes iowait. */
export function parseTicks(text: string): { readonly total: number; readonly idle: number } {
  const fields = text.slice(0, text.indexOf('\n')).trim().split(/\s+/).slice(1, 9).map(Number);
  const total = fields.reduce((sum, ticks) => sum + ticks, 0);
  return { total, idle: (fields[3] ?? 0) + (fields[4] ?? 0) };
}

/** Returns the average number of busy cores over half a second. */
export async function coresInUse(): Promise<number> {
  const before = parseTicks(readFileSync('/proc/stat', 'utf8'));
  await new Promise((resolve) => setTimeout(resolve, SAMPLE_MS));
  const after = parseTicks(readFileSync('/proc/stat', 'utf8'));
  const total = after.total - before.total;
  return total === 0 ? 0 : (1 - (after.idle - before.idle) / total) * availableParallelism();
}
