// The statements of earlier prompts, one per line, in a private file beside the profiles.
//
// Invariant: the prompt also works if the file cannot be read or written, as in a read-only container.

import { mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { writePrivateFile } from '@moldau/runtime/node/private-file';
import { profilesPath } from '../profile/profile-store.ts';
import { joinLines } from './statements.ts';

export const MAX_HISTORY_LINES = 1000;

export class PromptHistory {
  readonly #path = join(dirname(profilesPath()), 'sql-history');
  /** The newest line is the first. */
  lines: readonly string[] = this.#read();

  add(statement: string): void {
    const added = joinLines(statement).split('\n').reverse();
    const prepend = (lines: readonly string[]): string[] =>
      [...new Set([...added, ...lines])].slice(0, MAX_HISTORY_LINES);
    this.lines = prepend(this.lines);
    try {
      mkdirSync(dirname(this.#path), { recursive: true, mode: 0o700 });
      // Another prompt may have added statements.
      writePrivateFile(this.#path, prepend(this.#read()).join('\n'));
    } catch {
      // The history then lasts until the prompt exits.
    }
  }

  #read(): string[] {
    try {
      return readFileSync(this.#path, 'utf8').split('\n');
    } catch {
      return [];
    }
  }
}
