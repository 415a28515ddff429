// Finds the schemas from another registry that might equal a given schema, without parsing any of them.
//
// Registries format a schema differently: they reorder keys, qualify names or shorten {"type":"int"}. The
// set of distinct words in the text survives all of that, so the index is keyed by a hash of this set. The
// caller confirms each candidate with the analyzer.
//
// Invariant: hashing is deferred until the first search, and yields to the event loop. It costs nothing at
// startup.

import { setImmediate } from 'node:timers/promises';
import { ListMap } from './list-map.ts';
import type { SubjectVersion } from './model.ts';

/** The number of characters to hash before yielding, which takes a few milliseconds. */
const CHARACTERS_PER_TURN = 256 * 1024;
/** Words that one registry writes and another omits. */
const OPTIONAL_WORDS = hashWords('type namespace syntax proto2');

export class ForeignIndex {
  readonly #pending = new Set<SubjectVersion>();
  readonly #bySignature = new ListMap<number, SubjectVersion>();
  #indexing: Promise<void> | undefined;

  add(entry: SubjectVersion): void {
    if (entry.schema.isForeign) this.#pending.add(entry);
  }

  remove(entry: SubjectVersion): void {
    if (entry.schema.isForeign && !this.#pending.delete(entry))
      this.#bySignature.remove(signatureOf(entry.schema.text), entry);
  }

  /** Returns the versions whose text has the same words as one of `texts`. */
  async findSimilar(texts: readonly string[]): Promise<SubjectVersion[]> {
    while (this.#pending.size > 0)
      await (this.#indexing ??= this.#indexPending().finally(() => (this.#indexing = undefined)));
    if (this.#bySignature.size === 0) return [];
    return [...new Set(texts.map(signatureOf))].flatMap((signature) => this.#bySignature.get(signature));
  }

  async #indexPending(): Promise<void> {
    let characters = 0;
    for (const entry of this.#pending) {
      this.#pending.delete(entry);
      this.#bySignature.add(signatureOf(entry.schema.text), entry);
      characters += entry.schema.text.length;
      if (characters < CHARACTERS_PER_TURN) continue;
      characters = 0;
      await setImmediate();
    }
  }
}

function signatureOf(text: string): number {
  let sum = 0;
  for (const word of hashWords(text)) if (!OPTIONAL_WORDS.has(word)) sum = (sum + word) | 0;
  return sum;
}

/** Returns a hash of each distinct run of ASCII letters and digits. */
function hashWords(text: string): Set<number> {
  const words = new Set<number>();
  let word = 0;
  for (let index = 0; index <= text.length; index++) {
    const code = index < text.length ? text.charCodeAt(index) : 0;
    const lowerCase = code | 0x20;
    if ((lowerCase >= 0x61 && lowerCase <= 0x7a) || (code >= 0x30 && code <= 0x39)) {
      word = Math.imul(word ^ code, 0x9e3779b1);
      word ^= word >>> 15;
    } else if (word !== 0) {
      words.add(word);
      word = 0;
    }
  }
  return words;
}
