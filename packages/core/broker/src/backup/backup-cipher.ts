// Seals every object of a backup. With a key, an object is encrypted and authenticated:
//
//   moldau-backup 5 <key id>\n | salt (32) | AES-256-GCM ciphertext | tag (16) | CRC-32 (4)
//   moldau-backup 5 plain\n    | content                                       | CRC-32 (4)
//
// Each object has its own AES key, which is derived from the salt, so the nonce can be constant. The CRC only
// distinguishes accidental damage from a wrong key.
//
// Invariants:
// - An encrypted object opens only under the name for which it was sealed.
// - A cipher with a key opens no plain object, so the store cannot downgrade a backup.
import { createCipheriv, createDecipheriv, hkdfSync } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { Random } from '@moldau/runtime';
import { BackupError, damageError } from './manifest.ts';

export const BACKUP_FORMAT = 5;
const FIRST_LINE = /^moldau-backup (\d{1,9}) (\w{1,16})\n/;
const FIRST_LINE_MAX_BYTES = 48;
const PLAIN = 'plain';
const ALGORITHM = 'aes-256-gcm';
const KEY_BYTES = 32;
const KEY_ID_BYTES = 8;
const SALT_BYTES = 32;
const TAG_BYTES = 16;
const CRC_BYTES = 4;
const NONCE = new Uint8Array(12);

export class BackupCipher {
  /** The content of the key file, if there is one. */
  readonly secret: string | undefined;
  readonly random: Random;
  readonly #keyId: string;

  constructor(secret: string | undefined, random: Random) {
    this.secret = secret;
    this.random = random;
    this.#keyId = secret === undefined ? PLAIN : this.#derive('key id', '').toString('hex', 0, KEY_ID_BYTES);
  }

  /** Returns the body of the object `name`. Without a key, it refers to `content`. */
  seal(name: string, content: Uint8Array): Uint8Array[] {
    const parts = [
      Buffer.from(`moldau-backup ${BACKUP_FORMAT} ${this.#keyId}\n`),
      ...this.#encrypt(name, content),
    ];
    const crc = Buffer.alloc(CRC_BYTES);
    crc.writeUInt32BE(parts.reduce((sum, part) => (part.length === 0 ? sum : crc32(part, sum)), crc32(name)));
    return [...parts, crc];
  }

  /** @throws BackupError `DAMAGED`, `UNSUPPORTED_FORMAT` or `WRONG_KEY` */
  open(name: string, stored: Uint8Array): Uint8Array {
    const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.length);
    const [line, format, keyId] = FIRST_LINE.exec(bytes.toString('latin1', 0, FIRST_LINE_MAX_BYTES)) ?? [];
    if (line === undefined) throw damageError(name, 'has an invalid header');
    if (Number(format) !== BACKUP_FORMAT)
      throw new BackupError(
        'UNSUPPORTED_FORMAT',
        `The object ${name} has format ${format}, but this release supports format ${BACKUP_FORMAT}. ` +
          'Use the Moldau release that wrote the backup, or another location. Nothing was changed.',
      );
    const end = bytes.length - CRC_BYTES;
    if (crc32(bytes.subarray(0, end), crc32(name)) !== bytes.readUInt32BE(end))
      throw damageError(name, 'has a wrong checksum');
    if (keyId !== this.#keyId)
      throw new BackupError('WRONG_KEY', `The object ${name} ${this.#describeMismatch(keyId!)}`);
    return this.#decrypt(name, bytes.subarray(line.length, end));
  }

  #encrypt(name: string, content: Uint8Array): Uint8Array[] {
    if (this.secret === undefined) return [content];
    const salt = this.random.bytes(SALT_BYTES);
    const cipher = createCipheriv(ALGORITHM, this.#derive('object', salt), NONCE).setAAD(Buffer.from(name));
    const ciphertext = cipher.update(content);
    cipher.final();
    return [salt, ciphertext, cipher.getAuthTag()];
  }

  #decrypt(name: string, body: Uint8Array): Uint8Array {
    if (this.secret === undefined) return body;
    try {
      const key = this.#derive('object', body.subarray(0, SALT_BYTES));
      const decipher = createDecipheriv(ALGORITHM, key, NONCE, { authTagLength: TAG_BYTES });
      decipher.setAAD(Buffer.from(name)).setAuthTag(body.subarray(-TAG_BYTES));
      const content = decipher.update(body.subarray(SALT_BYTES, -TAG_BYTES));
      decipher.final();
      return content;
    } catch (error) {
      throw damageError(name, 'was altered or renamed without the key', error);
    }
  }

  #derive(purpose: string, salt: Uint8Array | string): Buffer {
    return Buffer.from(
      hkdfSync('sha256', this.secret!, salt, `moldau-backup ${BACKUP_FORMAT} ${purpose}`, KEY_BYTES),
    );
  }

  #describeMismatch(keyId: string): string {
    if (this.secret === undefined) return 'is encrypted. Pass its key with --backup-key-file.';
    const problem =
      keyId === PLAIN
        ? 'is not encrypted. If the broker had a key, the backup is forged: do not restore it.'
        : 'is encrypted with another key. Check --backup-key-file.';
    return `${problem} To add or change a key, back up to an empty location.`;
  }
}

/** Returns true if the header of a stored object names a lower format than today's. */
export function hasEarlierFormat(stored: Uint8Array): boolean {
  const header = Buffer.from(stored.subarray(0, FIRST_LINE_MAX_BYTES)).toString('latin1');
  return Number(FIRST_LINE.exec(header)?.[1]) < BACKUP_FORMAT;
}
