// Reads and writes the owner record, which says which node may write a backup. decide.ts interprets it.
//
// An object store cannot replace an object conditionally everywhere, but it can create one only if it is
// absent. Each change therefore creates the next numbered object, and the newest valid one counts:
//
//   owner/000000000001   claim      epoch 0, token a     node A owns the backup
//   owner/000000000002   question   epoch 0, token a     a snapshot of A asks whether A still runs
//   owner/000000000003   claim      epoch 0, token a     A responds, so the snapshot becomes a drill
//   owner/000000000004   claim      epoch 1, token b     a restored node has taken over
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
/** The id must fit into the owner file. */
const MAX_BACKUP_ID_BYTES = 32;
/** Leaves room for further takeovers. */
const MAX_EPOCH = 2 ** 50;

export interface OwnerRecord {
  readonly sequence: number;
  /** A question repeats the other fields of the claim before it. */
  readonly kind: 'claim' | 'question';
  readonly epoch: number;
  /** The id in the manifests. Unlike the location's name, it is the same for all nodes and after a move. */
  readonly backupId: string;
  /** Identifies the owner's process. */
  readonly token: string;
  /** The token of the previous owner, if that has not responded to a question. */
  readonly silentToken?: string | undefined;
  /** The owner's advertised address, for messages. */
  readonly address: string;
  /** The clusters that have owned this backup. A full copy can have an id of its own. */
  readonly clusterIds: readonly string[];
}

type Seal = (key: string, record: OwnerRecord) => readonly Uint8Array[];

interface RecordFormat {
  readonly seal: Seal;
  /**
   * Rejects if the object was not sealed under this name, with the backup's key. `sealNext` replaces `seal`
   * for the next record, if the owner would overlook today's format.
   */
  open(key: string, stored: Uint8Array): Promise<{ readonly record: unknown; readonly sealNext?: Seal }>;
  /** Returns what takes the place of a record while the location has none. */
  inferRecord(): Promise<OwnerRecord | undefined>;
}

export interface Head {
  readonly record: OwnerRecord | undefined;
  /** The sequence of the newest object, valid or not. It is 0 if there is none. */
  readonly lastSequence: number;
  readonly sealNext?: Seal | undefined;
}

/** Every method can throw an ObjectStoreError, and `read` also an error of `inferRecord`. */
export class OwnerRecords {
  readonly #objects: ObjectStore;
  readonly #format: RecordFormat;
  #head: Head | undefined;

  constructor(objects: ObjectStore, format: RecordFormat) {
    this.#objects = objects;
    this.#format = format;
  }

  /** The backup's location, for messages. */
  get location(): string {
    return this.#objects.name;
  }

  async read(): Promise<Head> {
    const objects = this.#objects;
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
    if (candidates.length === 0) {
      this.#head = undefined;
      return { record: await this.#format.inferRecord(), lastSequence: 0 };
    }
    let newest: Omit<Head, 'lastSequence'> | undefined;
    for (const candidate of candidates.toReversed()) newest ??= await this.#download(candidate);
    this.#head = { record: undefined, ...newest, lastSequence: toSequence(candidates.at(-1)) };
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
    const sealNext = this.#head?.sealNext;
    try {
      const body = (sealNext ?? this.#format.seal)(key, record);
      await this.#objects.put(key, body, { ifAbsent: true });
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code === 'EXISTS') return false;
      throw error;
    }
    // Only `open` knows the format of the record after one in an earlier format.
    this.#head = sealNext === undefined ? { record, lastSequence: record.sequence } : undefined;
    return true;
  }

  async #download(object: StoredObject): Promise<Omit<Head, 'lastSequence'> | undefined> {
    const { key, bytes } = object;
    if (bytes === 0 || bytes > MAX_RECORD_BYTES) return undefined;
    const stored = await this.#objects.get(key, { start: 0, length: bytes });
    try {
      const opened = await this.#format.open(key, stored);
      const record = opened.record as OwnerRecord;
      return record.sequence === toSequence(object) && isValid(record) ? { ...opened, record } : undefined;
    } catch {
      return undefined;
    }
  }
}

const toKey = (sequence: number): string => PREFIX + String(sequence).padStart(SEQUENCE_DIGITS, '0');
const toSequence = (object: StoredObject | undefined): number =>
  Number(object?.key.slice(PREFIX.length) ?? 0);
const isRecordObject = ({ key }: StoredObject): boolean => KEY.test(key);

function isValid({ kind, epoch, backupId, token, address, clusterIds }: OwnerRecord): boolean {
  return (
    (kind === 'claim' || kind === 'question') &&
    Number.isInteger(epoch) &&
    epoch >= 0 &&
    epoch <= MAX_EPOCH &&
    Array.isArray(clusterIds) &&
    [backupId, token, address].concat(clusterIds).every((value) => typeof value === 'string') &&
    Buffer.byteLength(JSON.stringify(backupId)) <= MAX_BACKUP_ID_BYTES
  );
}
