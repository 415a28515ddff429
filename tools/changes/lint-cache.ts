// Remembers which files have passed the lint and the type check, so that a later run can skip them.
//
// A file's own text is not enough: a new parameter in b.ts breaks the unchanged a.ts that calls it. A file's
// fingerprint therefore covers everything that it imports, directly or not.
//
//   fingerprint(a.ts) = hash(global files, text of a.ts, fingerprint(b.ts), ...)
//
// Invariant: a file is skipped only if it has passed with the same fingerprint.
import { hash } from 'node:crypto';
import type { ImportGraph } from '../import-graph.ts';

/** Maps a file to the fingerprint with which it has passed. It is stored as JSON. */
export type PassedFiles = Readonly<Record<string, string>>;

export interface Sources {
  readonly graph: ImportGraph;
  /** The files that apply to all others without an import: configs, manifests and ambient declarations. */
  readonly globalFiles: readonly string[];
  /** Returns undefined if the file does not exist. */
  readonly read: (file: string) => string | undefined;
}

export class LintCache {
  readonly #sources: Sources;
  readonly #passed: PassedFiles;
  readonly #globalHash: string;
  readonly #fingerprints = new Map<string, string>();

  constructor(sources: Sources, passed: PassedFiles) {
    this.#sources = sources;
    this.#passed = passed;
    this.#globalHash = hashValue(sources.globalFiles.map((file) => [file, sources.read(file)]));
  }

  needsCheck(file: string): boolean {
    return this.#passed[file] !== this.#fingerprint(file);
  }

  /** Returns what to store after these files have passed, as they were when `needsCheck` read them. */
  withPassed(files: readonly string[]): PassedFiles {
    return { ...this.#passed, ...Object.fromEntries(files.map((file) => [file, this.#fingerprint(file)])) };
  }

  #fingerprint(file: string): string {
    const known = this.#fingerprints.get(file);
    if (known !== undefined) return known;
    // This value ends the recursion in an import cycle, which another check rejects.
    this.#fingerprints.set(file, 'cycle');
    const { graph, read } = this.#sources;
    const imported = (graph.get(file) ?? []).map(({ target }) => target && this.#fingerprint(target));
    const fingerprint = hashValue([this.#globalHash, read(file), imported]);
    this.#fingerprints.set(file, fingerprint);
    return fingerprint;
  }
}

const hashValue = (value: unknown): string => hash('sha1', JSON.stringify(value), 'base64');
