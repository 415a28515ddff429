// The file of `moldau sql --out`. It is written in a temporary directory beside its path, and then renamed.
//
// Invariant: until commit(), the path keeps its previous content, or does not exist.

import { appendFileSync, chmodSync, mkdtempSync, realpathSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { usageFailure } from '../command/command-failure.ts';
import { syncDirectory } from '@moldau/runtime/node/private-file';

export class ResultFile implements Disposable {
  readonly temporaryPath: string;
  readonly #path: string;
  readonly #mode: number | undefined;

  /** @throws CommandFailure if the file cannot be created */
  constructor(path: string) {
    try {
      const previous = statSync(path, { throwIfNoEntry: false });
      // The rename would replace a device, such as /dev/null.
      if (previous?.isFile() === false) throw new Error('it is not a regular file.');
      this.#mode = previous?.mode;
      this.#path = previous === undefined ? resolve(path) : realpathSync(path);
      this.temporaryPath = join(mkdtempSync(join(dirname(this.#path), '.moldau-sql-')), 'result');
    } catch (error) {
      throw usageFailure(`Cannot write ${path}: ${(error as Error).message}`);
    }
    // A second Ctrl-C exits at once.
    process.once('exit', this.#removeDirectory);
  }

  append(text: string): void {
    appendFileSync(this.temporaryPath, text);
  }

  commit(): void {
    appendFileSync(this.temporaryPath, '', { flush: true });
    if (this.#mode !== undefined) chmodSync(this.temporaryPath, this.#mode);
    renameSync(this.temporaryPath, this.#path);
    syncDirectory(dirname(this.#path));
  }

  [Symbol.dispose](): void {
    process.off('exit', this.#removeDirectory);
    this.#removeDirectory();
  }

  readonly #removeDirectory = (): void =>
    rmSync(dirname(this.temporaryPath), { recursive: true, force: true, maxRetries: 3 });
}
