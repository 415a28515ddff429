// Reads and writes the owner record in the backup location. Objects are immutable, so each change creates the
// next of `owner/000000000001`, ... with a conditional write. The newest valid one counts.
//
// Invariants:
// - Of two nodes that have read the same record, only one can write the next.
// - With a backup key, a record that was written without it is ignored.
// - Reading an unchanged record takes one request.
import { type ObjectStore, ObjectStoreError, type StoredObject } from '@moldau/runtime';

const PREFIX = 'owner/';
const KEY = /^owner\/\d{12}$/;
const SEQUENCE_DIGITS = 12;
const MAX_RECORD_BYTES = 4096;
/** How many of the newest objects are searched for a valid record. */
const MAX_CANDIDATES = 16;
/** Leaves room for further takeovers. */
const MAX_EPOCH = 2 ** 50;

export interface OwnerRecord {
  readonly sequence: number;
  /** Equals `sequence` in a claim. A question, "is the owner running?", repeats an earlier claim. */
  readonly claimSequence: number;
  readonly epoch: number;
  /** The id in the manifests. Unlike the location's name, it is the same for all nodes and after a move. */
  readonly backupId: string;
  /** Identifies the owner's process. */
  readonly token: string;
  /** The token of the previous owner, if that has not responded to a question. */
  readonly silentToken?: string | undefined;
  /** The owner's advertised address, for messages. */
  readonly address: string;
  /** The clusters that have owned this backup. A standby has an id of its own. */
  readonly clusterIds: readonly string[];
}

export interface RecordStore {
  readonly objects: ObjectStore;
  /** The id that a new backup gets. */
  readonly backupId: string;
  readonly store: { findBackupId(): Promise<string | undefined> };
  readonly ownership: { readonly backupId: string | undefined };
  readonly cipher: {
    seal(key: string, content: Uint8Array): readonly Uint8Array[];
    /** Throws if the object was not sealed under this name, with the backup's key. */
    open(key: string, stored: Uint8Array): Uint8Array;
  };
}

export interface Head {
  readonly record: OwnerRecord | undefined;
  /** The sequence of the newest object, valid or not. It is 0 if there is none. */
  readonly lastSequence: number;
}

/** Every method can throw an ObjectStoreError. */
export class OwnerRecords {
  readonly #store: RecordStore;
  #head: Head | undefined;

  constructor(store: RecordStore) {
    this.#store = store;
  }

  /** The backup's location, for messages. */
  get location(): string {
    return this.#store.objects.name;
  }

  /** The id of the backup that this data directory has last written. */
  get writtenBackupId(): string | undefined {
    return this.#store.ownership.backupId;
  }

  /** Returns the id for the next record. It can also throw a BackupError. */
  async findBackupId(): Promise<string> {
    const { store, backupId } = this.#store;
    return (await store.findBackupId()) ?? this.#head?.record?.backupId ?? backupId;
  }

  async read(): Promise<Head> {
    const { objects } = this.#store;
    const known = this.#head;
    if (known?.record !== undefined) {
      // The listing includes the known object, and therefore also shows its deletion.
      const page = await objects.list(PREFIX, toKey(known.lastSequence - 1));
      if (toSequence(page.findLast(isRecordObject)) === known.lastSequence) return known;
    }
    let candidates: StoredObject[] = [];
    for (let page = await objects.list(PREFIX); page.length > 0;) {
      candidates = [...candidates, ...page.filter(isRecordObject)].slice(-MAX_CANDIDATES);
      page = await objects.list(PREFIX, page.at(-1)!.key);
    }
    let record: OwnerRecord | undefined;
    for (const candidate of candidates.toReversed()) record ??= await this.#download(candidate);
    this.#head = { record, lastSequence: toSequence(candidates.at(-1)) };
    return this.#head;
  }

  /** Returns false if an object with the record's sequence exists. */
  async write(record: OwnerRecord): Promise<boolean> {
    const key = toKey(record.sequence);
    if (!KEY.test(key))
      throw new ObjectStoreError(
        'NON_RETRIABLE',
        `The last object of ${PREFIX} in ${this.location} is forged. Delete it.`,
      );
    try {
      const body = this.#store.cipher.seal(key, Buffer.from(JSON.stringify(record)));
      await this.#store.objects.put(key, body, { ifAbsent: true });
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code === 'EXISTS') return false;
      throw error;
    }
    this.#head = { record, lastSequence: record.sequence };
    return true;
  }

  async #download(object: StoredObject): Promise<OwnerRecord | undefined> {
    const { key, bytes } = object;
    if (bytes === 0 || bytes > MAX_RECORD_BYTES) return undefined;
    const stored = await this.#store.objects.get(key, { start: 0, length: bytes });
    try {
      const record = JSON.parse(Buffer.from(this.#store.cipher.open(key, stored)).toString()) as OwnerRecord;
      return record.sequence === toSequence(object) && isValid(record) ? record : undefined;
    } catch {
      return undefined;
    }
  }
}

const toKey = (sequence: number): string => PREFIX + String(sequence).padStart(SEQUENCE_DIGITS, '0');
const toSequence = (object: StoredObject | undefined): number =>
  Number(object?.key.slice(PREFIX.length) ?? 0);
const isRecordObject = ({ key }: StoredObject): boolean => KEY.test(key);

function isValid({ claimSequence, epoch, backupId, token, address, clusterIds }: OwnerRecord): boolean {
  return (
    [claimSequence, epoch].every((value) => Number.isInteger(value) && value >= 0 && value <= MAX_EPOCH) &&
    Array.isArray(clusterIds) &&
    [backupId, token, address].concat(clusterIds).every((value) => typeof value === 'string')
  );
}
