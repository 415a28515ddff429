// Presents headers that a transform has changed through the same interface as the headers of a consumed
// record.

import type { Headers, HeaderValue } from '@moldau/client';

type Pair = readonly [name: string, value: Uint8Array | null];

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class HeaderList implements Headers {
  readonly #pairs: readonly Pair[];

  constructor(pairs: readonly (readonly [string, HeaderValue])[]) {
    this.#pairs = pairs.map(([name, value]) => [
      name,
      typeof value === 'string' ? encoder.encode(value) : value,
    ]);
  }

  get size(): number {
    return this.#pairs.length;
  }

  get(name: string): Uint8Array | null | undefined {
    return this.getAll(name).at(-1);
  }

  text(name: string): string | undefined {
    const value = this.get(name);
    return value === undefined || value === null ? undefined : decoder.decode(value);
  }

  getAll(name: string): readonly (Uint8Array | null)[] {
    return this.#pairs.filter((pair) => pair[0] === name).map((pair) => pair[1]);
  }

  has(name: string): boolean {
    return this.#pairs.some((pair) => pair[0] === name);
  }

  [Symbol.iterator](): Iterator<Pair> {
    return this.#pairs[Symbol.iterator]();
  }
}
