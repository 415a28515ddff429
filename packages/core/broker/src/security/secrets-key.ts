// The one key of the secrets in the metadata: the credentials of mirrors, and the keys of topics.
//
//   secrets.key, or the key in a cluster's identity ──> a topic's key ──> the passwords of connectors
//
// Invariants:
// - The key is not part of the metadata, and no response contains it.
// - The key file is durable before any metadata depends on it.
// - Decrypting never creates the file, so an operator can still restore a missing one.
import { createHmac } from 'node:crypto';
import { Mutex } from '@moldau/primitives';
import { type Disk, type Random, readFileIfExists } from '@moldau/runtime';
import { aesGcmCipher } from '@moldau/runtime/value-cipher';

export const SECRETS_KEY_FILE = 'secrets.key';
const KEY_BYTES = 32;

interface KeyStore {
  find(): Promise<Uint8Array | undefined>;
  findOrCreate(): Promise<Uint8Array>;
}

/** With a key file, each method can throw a DiskError. */
export class SecretsKey {
  readonly #store: KeyStore;
  readonly #random: Random;

  static inDirectory(disk: Disk, directory: string, random: Random): SecretsKey {
    return new SecretsKey(new KeyFile(disk, directory, random), random);
  }

  /** @param clusterSecret undefined only in a read-only cluster that has no key or cannot decrypt it */
  static ofCluster(clusterSecret: string | undefined, random: Random): SecretsKey {
    const key = createHmac('sha256', clusterSecret ?? random.bytes(KEY_BYTES))
      .update('stored secrets')
      .digest();
    return new SecretsKey({ find: async () => key, findOrCreate: async () => key }, random);
  }

  private constructor(store: KeyStore, random: Random) {
    this.#store = store;
    this.#random = random;
  }

  async encrypt(name: string, text: string): Promise<string> {
    return aesGcmCipher(await this.#store.findOrCreate(), this.#random).encrypt(name, text);
  }

  /** Resolves to undefined if the key is missing, or if the value has another key or name. */
  async decrypt(name: string, encrypted: string): Promise<string | undefined> {
    const key = await this.#store.find();
    const text = key && aesGcmCipher(key, this.#random).decrypt(name, encrypted);
    return text === encrypted ? undefined : text;
  }
}

class KeyFile implements KeyStore {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #random: Random;
  readonly #creation = new Mutex();
  #key: Uint8Array | undefined;

  constructor(disk: Disk, directory: string, random: Random) {
    this.#disk = disk;
    this.#directory = directory;
    this.#random = random;
  }

  async find(): Promise<Uint8Array | undefined> {
    return (this.#key ??= await this.#creation.run(() => this.#read()));
  }

  findOrCreate(): Promise<Uint8Array> {
    return this.#creation.run(async () => {
      const stored = await this.#read();
      const key = this.#key ?? stored ?? this.#random.bytes(KEY_BYTES);
      // A killed process can have left a file that is not durable, so an existing one is synced too.
      const file = await this.#disk.open(this.#path, { mode: 'create', ownerOnly: true });
      try {
        if (stored === undefined) {
          await file.truncate(0);
          await file.write([key], 0);
        }
        await file.sync();
      } finally {
        await file.close();
      }
      await this.#disk.syncDirectory(this.#directory);
      return (this.#key = stored ?? key);
    });
  }

  get #path(): string {
    return `${this.#directory}/${SECRETS_KEY_FILE}`;
  }

  async #read(): Promise<Uint8Array | undefined> {
    const stored = await readFileIfExists(this.#disk, this.#path);
    return stored?.length === KEY_BYTES ? stored : undefined;
  }
}
