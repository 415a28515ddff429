// Holds a listener's TLS certificates and reloads them without a restart. The files and configs are checked
// for changes every 10 seconds. New certificates apply to new connections. If the new certificates cannot be
// loaded, a warning is logged and the old ones stay in use.
//
// Invariants:
// - The listener always has a certificate that loaded successfully.
// - A certificate that is near expiry is reported once a day.
import { type Clock, type Disk, readFileIfExists, type Timer } from '@moldau/runtime';
import type { SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import type { TlsConfig } from '../../config/tls-config.ts';
import type { Logger } from '../../instrumentation/logger.ts';
import {
  CertificateError,
  convertToPem,
  loadCertificates,
  type Certificates,
  type StoreFiles,
} from './certificate-store.ts';

export const RELOAD_INTERVAL_MS = 10_000;
const DAY_MS = 86_400_000;
/** Warnings start this long before the certificate expires. */
const WARN_BEFORE_MS = 14 * DAY_MS;

export interface CertificateDeps {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface LoadAttempt {
  readonly config: TlsConfig;
  readonly files: StoreFiles;
}

export class ListenerCertificates {
  readonly #listener: string;
  /** Returns the current TLS config. */
  readonly #config: () => TlsConfig;
  readonly #deps: CertificateDeps;
  #lastAttempt: LoadAttempt;
  #current: Certificates;
  /** The message of the last reload error. Kept so that a repeated error is logged only once. */
  #lastError: string | undefined;
  #timer: Timer | undefined;
  #lastWarningMs = -Infinity;
  #closed = false;

  private constructor(
    listener: string,
    config: () => TlsConfig,
    deps: CertificateDeps,
    lastAttempt: LoadAttempt,
    current: Certificates,
  ) {
    this.#listener = listener;
    this.#config = config;
    this.#deps = deps;
    this.#lastAttempt = lastAttempt;
    this.#current = current;
    this.#warnIfExpiring();
    this.#scheduleReload();
  }

  /** @throws CertificateError if the certificates cannot be loaded */
  static async open(
    listener: string,
    config: () => TlsConfig,
    deps: CertificateDeps,
  ): Promise<ListenerCertificates> {
    const initialConfig = config();
    const files = await readStoreFiles(initialConfig, deps.disk);
    const current = await loadCertificates(initialConfig, files);
    return new ListenerCertificates(listener, config, deps, { config: initialConfig, files }, current);
  }

  get current(): Certificates {
    return this.#current;
  }

  get context(): SecureContext {
    return this.#current.context;
  }

  /** When the current certificate or its CA expires, in ms since the Unix epoch. */
  get validUntilMs(): number {
    return this.#current.validUntilMs;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #scheduleReload(): void {
    if (this.#closed) return;
    this.#timer = this.#deps.clock.setTimer(RELOAD_INTERVAL_MS, () => {
      void this.#reload().then(() => this.#scheduleReload());
    });
  }

  async #reload(): Promise<void> {
    const { disk, logger } = this.#deps;
    const config = this.#config();
    const listener = this.#listener;
    try {
      const files = await readStoreFiles(config, disk);
      const previous = this.#lastAttempt;
      if (isDeepStrictEqual({ config, files }, previous)) {
        this.#warnIfExpiring();
        return;
      }
      this.#lastAttempt = { config, files };
      this.#current = await loadCertificates(config, files);
      this.#lastWarningMs = -Infinity;
      logger.info(
        { event: 'tls.certificates_reloaded', listener, validUntil: new Date(this.#current.validUntilMs) },
        'TLS certificates reloaded',
      );
    } catch (error) {
      const reason = (error as Error).message;
      if (this.#lastError === reason) return;
      this.#lastError = reason;
      logger.warn(
        { event: 'tls.certificate_reload_failed', listener, reason },
        'failed to reload TLS certificates, keeping the previous ones',
      );
      return;
    }
    this.#lastError = undefined;
    this.#warnIfExpiring();
  }

  #warnIfExpiring(): void {
    const { clock, logger } = this.#deps;
    const { validUntilMs } = this.#current;
    const nowMs = clock.now();
    if (validUntilMs - nowMs > WARN_BEFORE_MS || nowMs - this.#lastWarningMs < DAY_MS) return;
    this.#lastWarningMs = nowMs;
    logger.warn(
      { event: 'tls.certificate_expiring', listener: this.#listener, validUntil: new Date(validUntilMs) },
      'TLS certificate or its CA expires soon or has expired',
    );
  }
}

/** @throws CertificateError if a file does not exist */
export async function readStoreFiles({ keys, trusted }: TlsConfig, disk: Disk): Promise<StoreFiles> {
  const read = async (path: string | undefined): Promise<Uint8Array | undefined> => {
    if (path === undefined) return undefined;
    const bytes = await readFileIfExists(disk, path);
    if (bytes === undefined)
      throw new CertificateError(
        `The TLS store file ${path} does not exist. Check the keystore and truststore locations.`,
      );
    return bytes;
  };
  const [keystore, key] = [await read(keys.location), await read(keys.keyLocation)];
  return {
    keys: keystore && key ? Buffer.concat([key, Buffer.from('\n'), keystore]) : keystore,
    trusted: await read(trusted.location),
  };
}

/** @throws CertificateError if a store is missing or unusable */
export async function readStoresAsPem(config: TlsConfig, disk: Disk): ReturnType<typeof convertToPem> {
  return await convertToPem(config, await readStoreFiles(config, disk));
}
