// Downloads the manifests of format 1. A point needs every manifest before it, which is up to 120,960 in a
// week, and today's reader asks for one at a time. A walk in either direction therefore reads ahead.
//
// Invariant: at most WINDOW downloads of MAX_AHEAD_BYTES each are kept.
import type { ObjectStore } from '@moldau/runtime';

const WINDOW = 16;
const MAX_AHEAD_BYTES = 1024 * 1024;
const SEQUENCE = /\d{7}\/\d{3}$/;

interface Parent {
  readonly name: string;
  readonly sequence: number;
  /** Undefined if the manifest is missing. */
  readonly bytes: number | undefined;
}

/** The methods take the stored names of manifests, and throw an ObjectStoreError. */
export class ManifestDownloads {
  readonly #objects: Pick<ObjectStore, 'get' | 'list'>;
  /** The sizes in one directory of manifests, which is one page of a listing. */
  #listing: { readonly directory: string; readonly sizes: Promise<Map<string, number>> } | undefined;
  /** A download that has failed resolves to undefined. */
  #ahead = new Map<string, Promise<Uint8Array | undefined>>();
  #lastName = '';

  constructor(objects: Pick<ObjectStore, 'get' | 'list'>) {
    this.#objects = objects;
  }

  /** Resolves to undefined unless `readAhead` has downloaded the manifest. */
  async find(name: string): Promise<Uint8Array | undefined> {
    return await this.#ahead.get(name);
  }

  /** Notes that the manifest was read. If that continues a walk, it starts the next downloads. */
  async readAhead(name: string): Promise<void> {
    const last = this.#lastName;
    this.#lastName = name;
    // A walk forward skips the manifests that it does not need.
    const step = [-1, 1].find((each) => listWindow(name, -each).includes(last));
    if (step === undefined) return;
    const sizes = await this.#listSizes(name);
    const ahead = new Map<string, Promise<Uint8Array | undefined>>();
    for (const next of listWindow(name, step)) {
      const length = sizes.get(next) ?? 0;
      if (length === 0 || length > MAX_AHEAD_BYTES) continue;
      const download = () => this.#objects.get(next, { start: 0, length }).catch(() => undefined);
      ahead.set(next, this.#ahead.get(next) ?? download());
    }
    this.#ahead = ahead;
  }

  /** Returns the manifest before `name`, unless that is the first one. */
  async findParent(name: string): Promise<Parent | undefined> {
    const parent = shiftName(name, -1);
    if (parent === undefined) return undefined;
    return { name: parent, sequence: sequenceOf(parent), bytes: (await this.#listSizes(parent)).get(parent) };
  }

  /** Lists the directory again if the manifest is not known, because its broker can still be running. */
  async #listSizes(name: string): Promise<Map<string, number>> {
    const directory = name.slice(0, name.lastIndexOf('/') + 1);
    const known =
      this.#listing?.directory === directory && (await this.#listing.sizes.catch(() => undefined));
    if (known && known.has(name)) return known;
    const sizes = this.#list(directory);
    this.#listing = { directory, sizes };
    return await sizes;
  }

  async #list(directory: string): Promise<Map<string, number>> {
    const sizes = new Map<string, number>();
    for (let page = await this.#objects.list(directory); page.length > 0;) {
      for (const { key, bytes } of page) if (SEQUENCE.test(key)) sizes.set(key, bytes);
      page = await this.#objects.list(directory, page.at(-1)!.key);
    }
    return sizes;
  }
}

const listWindow = (name: string, step: number): string[] =>
  Array.from({ length: WINDOW }, (_, index) => shiftName(name, step * (index + 1)) ?? []).flat();

function shiftName(name: string, by: number): string | undefined {
  const sequence = sequenceOf(name) + by;
  const digits = String(sequence).padStart(10, '0');
  return sequence < 0 ? undefined : name.replace(SEQUENCE, `${digits.slice(0, -3)}/${digits.slice(-3)}`);
}

const sequenceOf = (name: string): number => Number(SEQUENCE.exec(name)![0].replace('/', ''));
