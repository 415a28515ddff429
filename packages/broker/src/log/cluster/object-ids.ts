// Ids for objects that will be written, noted in PostgreSQL ahead of their use so that no upload waits for that.
//
//   <prefix>log/<id>       88 random bits and a format marker (bound-checksum.ts): never used again, whatever PostgreSQL or the bucket are restored to
//
// Must stay true: an id is noted before its object's first byte is sent; one that was noted long ago is not used any more, and if its object was written all the
// same (the process had stood still) it is noted again: the sweeper may have forgotten it.
import type { Clock, ObjectStore, Random } from '@moldau/runtime';

import { BOUND_SUFFIX, bindToObject, type PartitionBatches } from './bound-checksum.ts';
import type { Sequencer } from './sequencer.ts';
import type { SharedLogSettings } from './settings.ts';

const ID_BYTES = 16;

export interface ObjectIdParts {
  readonly sequencer: Sequencer;
  readonly clock: Clock;
  readonly random: Random;
  /** Whether every process can read bound checksums. It stays true once it is. Default: true. */
  readonly mayBind?: (() => Promise<boolean>) | undefined;
  readonly settings: Pick<SharedLogSettings, 'reservedObjects' | 'reservationMs'>;
}

export interface ObjectId {
  readonly id: string;
  /** When it was noted at the earliest, in monotonic time. */
  readonly sinceMs: number;
}

export class ObjectIds {
  readonly #parts: ObjectIdParts;
  #ids: ObjectId[] = [];
  #binds: boolean;
  #reserving: Promise<void> | undefined;

  constructor(parts: ObjectIdParts) {
    this.#parts = parts;
    this.#binds = parts.mayBind === undefined;
  }

  /** @throws DatabaseError (rejects) */
  async take(): Promise<ObjectId> {
    const { settings } = this.#parts;
    this.#ids = this.#ids.filter((id) => !this.isOld(id));
    while (this.#ids.length === 0) await this.#reserve();
    const id = this.#ids.pop()!;
    // Whoever needs the next ones finds them.
    if (this.#ids.length < settings.reservedObjects / 2) this.#reserve().catch(() => {});
    return id;
  }

  isOld({ sinceMs }: ObjectId): boolean {
    const { clock, settings } = this.#parts;
    return clock.monotonic() - sinceMs > settings.reservationMs;
  }

  /** Its object has been written. @throws DatabaseError (rejects) */
  async written(id: ObjectId): Promise<void> {
    if (this.isOld(id)) await this.#parts.sequencer.reserve([id.id]);
  }

  #reserve(): Promise<void> {
    this.#reserving ??= this.#reserveNow().finally(() => {
      this.#reserving = undefined;
    });
    return this.#reserving;
  }

  async #reserveNow(): Promise<void> {
    const { sequencer, clock, random, settings, mayBind } = this.#parts;

    if (!this.#binds) this.#binds = await mayBind!();
    const suffix = this.#binds ? BOUND_SUFFIX : '';
    const ids = Array.from({ length: settings.reservedObjects }, () => {
      const id = newObjectId(random);
      return id.slice(0, id.length - suffix.length) + suffix;
    });
    const sinceMs = clock.monotonic();
    await sequencer.reserve(ids);
    this.#ids = [...ids.map((id) => ({ id, sinceMs })), ...this.#ids];
  }
}

/** As PostgreSQL writes a uuid. */
export function newObjectId(random: Random): string {
  const hex = Buffer.from(random.bytes(ID_BYTES)).toString('hex');
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20)].join('-');
}

/** Where the object lies in the store. */
export function objectKey(id: string): string {
  return `log/${id}`;
}

/** Writes an object under an id that was taken. @throws ObjectStoreError, DatabaseError (rejects): the sweeper finds what may be there */
export async function writeObject(
  objects: ObjectStore,
  ids: ObjectIds,
  id: ObjectId,
  contents: readonly PartitionBatches[],
): Promise<void> {
  await objects.put(objectKey(id.id), bindToObject(id.id, contents));
  await ids.written(id);
}
