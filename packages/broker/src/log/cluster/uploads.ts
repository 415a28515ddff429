// Objects on their way to the store: batches of many partitions in each, several objects at a time.
//
//   begin --> noted in PostgreSQL --> being written --> finished --> part of the next commit
//                                          \-- tried again until it works --/
//
// Must stay true:
//   - objects leave in the order in which they began, so that the batches of a partition are committed in order;
//   - an object is tried again with the same bytes under the same id, unless the id is old, or a commit found that it does not count any more: then under a new one;
//   - a section that is committed without its object stays in it, and its memory is held until the object is done with.
import type { ObjectStore } from '@moldau/runtime';

import type { BatchMemory } from '../batch-memory.ts';
import { writeObject, type ObjectId, type ObjectIds } from './object-ids.ts';
import type { Outage } from './outage.ts';
import type { Section } from './section.ts';

export interface Upload {
  readonly sections: readonly Section[];
  readonly length: number;
  /** Undefined until it has one. */
  id: ObjectId | undefined;
  finished: boolean;
  /** Sections that did not wait for it. */
  readonly passed: Map<Section, readonly BatchMemory[]>;
}

export interface UploadParts {
  readonly objects: ObjectStore;
  readonly ids: ObjectIds;
  readonly database: Outage;
  readonly store: Outage;
  /** The oldest one may have finished. */
  readonly finished: () => void;
}

export class Uploads {
  readonly #parts: UploadParts;
  #uploads: Upload[] = [];
  #stopped = false;

  constructor(parts: UploadParts) {
    this.#parts = parts;
  }

  get count(): number {
    return this.#uploads.length;
  }

  begin(sections: readonly Section[]): void {
    const length = sections.reduce((sum, section) => sum + section.length, 0);
    for (const { member } of sections) member.uploads += 1;
    const upload: Upload = { sections, length, id: undefined, finished: false, passed: new Map() };
    this.#uploads.push(upload);
    void this.#write(upload);
  }

  /** Those that finished with none before them still under way. They come back, or are `done`. */
  takeFinished(): readonly Upload[] {
    const unfinished = this.#uploads.findIndex(({ finished }) => !finished);
    return this.#uploads.splice(0, unfinished === -1 ? this.#uploads.length : unfinished);
  }

  /** Their batches count now, or never will. */
  done(uploads: readonly Upload[]): void {
    for (const { sections, passed } of uploads) {
      for (const section of sections) if (!passed.has(section)) section.member.uploads -= 1;
      for (const held of passed.values()) for (const memory of held) memory.release();
    }
  }

  /** Sections that are next in their partitions, so many bytes in all and of each at most: they are committed without their objects. */
  takeStuck(maxBytes: number, mostOfOne: number): Section[] {
    const taken: Section[] = [];
    let room = maxBytes;
    for (const { sections, passed } of this.#uploads) {
      for (const section of sections) {
        const { member, from, length } = section;
        if (member.gone || from !== member.tail.durable || length > Math.min(room, mostOfOne)) continue;
        const held = section.buffers.flatMap((_, i) => member.tail.at(from + i).memory ?? []);
        for (const memory of held) memory.retain();
        passed.set(section, held);
        member.uploads -= 1;
        room -= length;
        taken.push(section);
      }
    }
    return taken;
  }

  /** What was taken was not committed, since these ids do not count any more: theirs are written anew. */
  putBack(uploads: readonly Upload[], lost: ReadonlySet<string>): void {
    this.#uploads.unshift(...uploads);
    for (const upload of uploads) {
      if (upload.id === undefined || !lost.has(upload.id.id)) continue;
      upload.id = undefined;
      upload.finished = false;
      void this.#write(upload);
    }
  }

  stop(): void {
    this.#stopped = true;
  }

  async #write(upload: Upload): Promise<void> {
    const { objects, ids, database, store, finished } = this.#parts;
    const body = upload.sections.map(({ member, buffers }) => ({ partition: member.number, buffers }));
    for (let attempt = 1; !this.#stopped; attempt++) {
      let outage = database;
      try {
        if (upload.id === undefined || ids.isOld(upload.id)) upload.id = await ids.take();
        outage = store;
        await writeObject(objects, ids, upload.id, body);
        store.worked();
        upload.finished = true;
        finished();
        return;
      } catch (error) {
        await outage.pause(attempt, error);
      }
    }
  }
}
