// A backup of format 3 to format 5. The seal differs only in its number, which also derives the keys:
//
//   moldau-backup 3 <key id>\n | salt (32) | AES-256-GCM ciphertext | tag (16) | CRC-32 (4)
//   moldau-backup 3 plain\n    | content                                       | CRC-32 (4)
//
//                  format 3                                  format 5
//   names          generations/000001/...                    cycles/000001/...
//   manifest       `generation`, `token`                     `cycle`
//   point          a cycle has one owner, and all logs       `ownerEpoch`, `takeovers`, `unread`
//   copy           -                                         `lastEpochStart`
//   batches        as they are                               as they are, or compressed
//   owner record   a claim has its own `claimSequence`       `kind`
import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { Random } from '@moldau/runtime';
import { EarlierObjectError } from './earlier-objects.ts';

const FIRST_LINE = /^moldau-backup 3 (\w{1,16})\n/;
const FIRST_LINE_MAX_BYTES = 48;
const PLAIN = 'plain';
const ALGORITHM = 'aes-256-gcm';
const KEY_BYTES = 32;
const KEY_ID_BYTES = 8;
const SALT_BYTES = 32;
const TAG_BYTES = 16;
const CRC_BYTES = 4;
const NONCE = new Uint8Array(12);

/** The fields that a step reads or adds. The reader of format 5 checks all of them. */
export interface Manifest3 {
  readonly backupId: string;
  readonly location: string;
  readonly ownerEpoch: number;
  readonly generation: number;
  readonly sequence: number;
  readonly token?: string;
  readonly parent: { readonly sequence: number; readonly bytes: number; readonly digest: string } | null;
  readonly isCheckpoint: boolean;
  readonly inventory: { readonly count: number; readonly bytes: number; readonly checksum: number };
  readonly totalBytes: number;
  readonly point: object | null;
  readonly copies: readonly {
    readonly key: string;
    readonly since: number;
    readonly startOffset: number;
    readonly endOffset: number;
    readonly lastEpoch: number;
  }[];
  readonly objects: readonly object[];
  readonly chunks: readonly object[];
}

export interface BackupKey {
  /** The content of the key file, if there is one. */
  readonly secret: string | undefined;
  readonly random: Random;
}

interface OwnerRecord5 {
  readonly sequence: number;
  readonly kind: 'claim' | 'question';
}

interface OwnerRecord3 {
  readonly sequence: number;
  readonly claimSequence: number;
  /** Set in a claim of a broker that writes format 5. A broker of format 3 ignores it. */
  readonly isUpgraded?: boolean;
}

export interface ConvertedOwnerRecord {
  /** In format 5, and not validated. */
  readonly record: unknown;
  /**
   * Set while the owner can be a broker of format 3, which overlooks a record of format 5. Returns the body
   * of the next record, so that this broker responds to a question, and yields to a claim.
   */
  readonly sealNext?: (name: string, next: OwnerRecord5) => Uint8Array[];
}

/** @throws TypeError if the manifest is invalid */
export function convertManifest(stored: Manifest3): object {
  const { generation, token: _, ...manifest } = stored;
  const { point, copies, ownerEpoch } = manifest;
  return {
    ...manifest,
    cycle: generation,
    point: point && { ...point, ownerEpoch, takeovers: [], unread: [] },
    // Only the last record is known to have that epoch.
    copies: copies.map((copy) => ({
      ...copy,
      lastEpochStart: Math.max(copy.startOffset, copy.endOffset - 1),
    })),
  };
}

/** @throws EarlierObjectError, or SyntaxError or TypeError if the content is invalid */
export function convertOwnerRecord(name: string, stored: Uint8Array, key: BackupKey): ConvertedOwnerRecord {
  const content = unseal(name, stored, key.secret);
  const { claimSequence, isUpgraded, ...fields } = JSON.parse(content.toString()) as OwnerRecord3;
  const record = { ...fields, kind: claimSequence === fields.sequence ? 'claim' : 'question' };
  if (isUpgraded === true) return { record };
  const sealNext = (nextName: string, { kind, ...next }: OwnerRecord5): Uint8Array[] => {
    const claim = kind === 'claim' ? { claimSequence: next.sequence, isUpgraded: true } : { claimSequence };
    return seal(nextName, Buffer.from(JSON.stringify({ ...next, ...claim })), key);
  };
  return { record, sealNext };
}

/**
 * Returns the content of the object `name`. With a key, it accepts no plain object.
 * @throws EarlierObjectError
 */
export function unseal(name: string, stored: Uint8Array, secret: string | undefined): Buffer {
  const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.length);
  const [line, keyId] = FIRST_LINE.exec(bytes.toString('latin1', 0, FIRST_LINE_MAX_BYTES)) ?? [];
  if (line === undefined) throw new EarlierObjectError('DAMAGED', 'has an invalid header');
  const end = bytes.length - CRC_BYTES;
  if (crc32(bytes.subarray(0, end), crc32(name)) !== bytes.readUInt32BE(end))
    throw new EarlierObjectError('DAMAGED', 'has a wrong checksum');
  if (keyId !== deriveKeyId(secret))
    throw new EarlierObjectError('WRONG_KEY', describeMismatch(keyId!, secret));
  const body = bytes.subarray(line.length, end);
  if (secret === undefined) return body;
  try {
    const key = derive(secret, 'object', body.subarray(0, SALT_BYTES));
    const decipher = createDecipheriv(ALGORITHM, key, NONCE, { authTagLength: TAG_BYTES });
    decipher.setAAD(Buffer.from(name)).setAuthTag(body.subarray(-TAG_BYTES));
    const content = decipher.update(body.subarray(SALT_BYTES, -TAG_BYTES));
    decipher.final();
    return content;
  } catch (cause) {
    throw new EarlierObjectError('DAMAGED', 'was altered or renamed without the key', { cause });
  }
}

function seal(name: string, content: Uint8Array, { secret, random }: BackupKey): Uint8Array[] {
  const parts: Uint8Array[] = [Buffer.from(`moldau-backup 3 ${deriveKeyId(secret)}\n`)];
  if (secret === undefined) parts.push(content);
  else {
    const salt = random.bytes(SALT_BYTES);
    const cipher = createCipheriv(ALGORITHM, derive(secret, 'object', salt), NONCE).setAAD(Buffer.from(name));
    parts.push(salt, cipher.update(content), cipher.final(), cipher.getAuthTag());
  }
  const body = Buffer.concat(parts);
  const crc = Buffer.alloc(CRC_BYTES);
  crc.writeUInt32BE(crc32(body, crc32(name)));
  return [body, crc];
}

function describeMismatch(keyId: string, secret: string | undefined): string {
  if (secret === undefined) return 'is encrypted. Pass its key with --backup-key-file.';
  const problem =
    keyId === PLAIN
      ? 'is not encrypted. If the broker had a key, the backup is forged: do not restore it.'
      : 'is encrypted with another key. Check --backup-key-file.';
  return `${problem} To add or change a key, back up to an empty location.`;
}

const deriveKeyId = (secret: string | undefined): string =>
  secret === undefined ? PLAIN : derive(secret, 'key id', '').toString('hex', 0, KEY_ID_BYTES);

const derive = (secret: string, purpose: string, salt: Uint8Array | string): Buffer =>
  Buffer.from(hkdfSync('sha256', secret, salt, `moldau-backup 3 ${purpose}`, KEY_BYTES));
