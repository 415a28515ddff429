// A backup of format 1 to format 3. Both have the same names, and the same batches in their data objects.
//
//                format 1                                    format 3
//   manifest     moldau-backup 1 <CRC-32C>\n JSON            sealed: JSON \n batches
//   its parent   the manifest before it                      named by its size and its hash
//   checkpoint   every 256th manifest                        `isCheckpoint`
//   data object  as it is, with its CRC in the manifest      sealed
//   metadata     the snapshot                                the secret files as JSON \n the snapshot
//   the key      encrypts only the password configs          also encrypts and authenticates every object
//   owner        a token in each manifest                    an id and an epoch, and the owner record
import { crc32c } from '@moldau/protocol/records';
import { EarlierObjectError } from './earlier-objects.ts';
import type { Manifest3 } from './from-3.ts';

const FIRST_LINE = /^moldau-backup 1 ([0-9a-f]{8})\n/;
const FIRST_LINE_BYTES = 25;
const CHECKPOINT_INTERVAL = 256;

interface Manifest1 extends Pick<Manifest3, 'generation' | 'sequence' | 'totalBytes'> {
  readonly point: { readonly timeMs: number; readonly metadata: object } | null;
  readonly copies: readonly (Omit<Manifest3['copies'][number], 'lastEpoch'> & { lastEpoch?: number })[];
  readonly objects: readonly { readonly chunks: readonly { readonly key: string }[] }[];
}

/** What format 3 stores in a manifest, and format 1 does not. */
type Supplement = Pick<Manifest3, 'backupId' | 'location' | 'parent'>;

/** @throws EarlierObjectError, or SyntaxError or TypeError if the content is invalid */
export function convertManifest(stored: Buffer, supplement: Supplement): Manifest3 {
  const [, crc = ''] = FIRST_LINE.exec(stored.toString('latin1', 0, FIRST_LINE_BYTES)) ?? [];
  checkCrc(stored.subarray(FIRST_LINE_BYTES), Number.parseInt(crc, 16));
  const { generation, sequence, totalBytes, point, copies, objects } = JSON.parse(
    stored.toString('utf8', FIRST_LINE_BYTES),
  ) as Manifest1;
  // A manifest lists the copy of each of its chunks.
  const starts = new Map(copies.map(({ key, since }) => [key, since]));
  return {
    ...supplement,
    ownerEpoch: 0,
    generation,
    sequence,
    isCheckpoint: sequence % CHECKPOINT_INTERVAL === 0,
    // An audit takes the objects that an inventory lacks for leftovers, and checks them by the manifests.
    inventory: { count: 0, bytes: totalBytes, checksum: 0 },
    totalBytes,
    point: point && { ...point, changedMs: point.timeMs, metadata: requireCrc(point.metadata) },
    copies: copies.map((copy) => ({ lastEpoch: -1, ...copy })),
    objects: objects.map((object) => ({
      ...requireCrc(object),
      chunks: object.chunks.map((chunk) => ({ ...chunk, since: starts.get(chunk.key) })),
    })),
    chunks: [],
  };
}

/** @throws EarlierObjectError */
export function checkCrc(content: Uint8Array, crc: number): void {
  if (crc32c(content) !== crc) throw new EarlierObjectError('DAMAGED', 'has a wrong checksum');
}

export const convertMetadata = (snapshot: Uint8Array): Buffer =>
  Buffer.concat([Buffer.from('{}\n'), snapshot]);

/** An entry without a CRC would let a forged manifest use the authenticated objects of format 3. */
const requireCrc = (object: object): object => ({ crc: -1, ...object });
