// Reads the catalog of bugs. README.md describes the header of a patch.
import { execFileSync } from 'node:child_process';
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export function readCatalog(): Bug[] {
  const directory = join(import.meta.dirname, 'patches');
  return readdirSync(directory).map((file) => {
    const text = readFileSync(join(directory, file), 'utf8');
    const field = (name: string) => new RegExp(`^${name}: (.+)$`, 'm').exec(text)?.[1];
    return {
      name: file.replace(/\.patch$/, ''),
      text,
      files: Array.from(text.matchAll(/^\+\+\+ b\/(.+)$/gm), ([, path]) => path!),
      excludes: field('Excludes')?.split(', ') ?? [],
      detectors: field('Detectors')?.split(', ') ?? [],
      missed: field('Missed'),
    };
  });
}

export interface Bug {
  readonly name: string;
  /** The whole patch, with its header. */
  readonly text: string;
  /** The files that the patch changes. */
  readonly files: readonly string[];
  /** The test files that have the bug's own regression tests. */
  readonly excludes: readonly string[];
  readonly detectors: readonly string[];
  /** Why no detector has found the bug so far. */
  readonly missed: string | undefined;
}

export const ROOT = join(import.meta.dirname, '../../..');

/**
 * Runs `git apply`. With -C0, a patch still applies if only its context has changed. A hunk that removes no
 * line needs its context, because git would otherwise insert it at its old line number.
 */
export function applyPatch({ text }: Bug, cwd: string, ...flags: string[]): void {
  const [, ...hunks] = text.split(/^@@ .*$/m);
  const context = hunks.every((hunk) => /^-(?!-- )/m.test(hunk)) ? '-C0' : '-C1';
  execFileSync('git', ['apply', context, ...flags], { cwd, input: text, stdio: 'pipe' });
}

/** Returns the commands of a detector, each as a program and its arguments. */
export function commandsOf(detector: string, { excludes }: Bug): string[][] {
  const [type, ...args] = detector.split(' ');
  if (type === 'suite') return [['test/main.ts', ...args]];
  if (type === 'simulate') return [['test/main.ts', 'simulate', '--only', ...args, '--jobs', '1']];
  const files = globSync(detector, { cwd: ROOT }).filter((file) => !excludes.includes(file));
  return files.sort().map((file) => [file]);
}
