// Holds a listener's TLS certificates and reloads them without a restart. Every 10 seconds it checks the
// files and configs for changes. New certificates apply to new connections. If they cannot be loaded, it logs
// a warning and keeps the old ones.
//
// Invariants:
// - The listener always has a loadable certificate.
// - A certificate that is near expiry is reported once a day.
import type { Clock, Disk, Timer } from '@moldau/runtime';
import { readWhole } from '@moldau/runtime/small-files.ts';
import type { SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import type { TlsSettings } from '../../settings/tls-settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import {
  CertificateError,
  certificatesFrom,
  type Certificates,
  type StoreFiles,
} from './certificate-store.ts';

export const CHECK_MS = 10_000;
const DAY_MS = 86_400_000;
/** Warnings start this long before the certificate expires. */
const WARN_BEFORE_MS = 14 * DAY_MS;

export interface CertificateSurroundings {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Tried {
  readonly settings: TlsSettings;
  readonly files: StoreFiles;
}

export class ListenerCertificates {
  readonly #listener: string;
  /** Returns the current TLS config. */
  readonly #settings: () => TlsSettings;
  readonly #surroundings: CertificateSurroundings;
  #tried: Tried;
  #current: Certificates;
  /** The last reload error, so that it is logged only once. */
  #refusal: string | undefined;
  #timer: Timer | undefined;
  #warnedMs = -Infinity;
  #closed = false;

  private constructor(
    listener: string,
    settings: () => TlsSettings,
    surroundings: CertificateSurroundings,
    tried: Tried,
    current: Certificates,
  ) {
    this.#listener = listener;
    this.#settings = settings;
    this.#surroundings = surroundings;
    this.#tried = tried;
    this.#current = current;
    this.#warnBeforeEnd();
    this.#watch();
  }

  /** @throws CertificateError if the certificates cannot be loaded */
  static async open(
    listener: string,
    settings: () => TlsSettings,
    surroundings: CertificateSurroundings,
  ): Promise<ListenerCertificates> {
    const now = settings();
    const files = await readFiles(now, surroundings.disk);
    const current = await certificatesFrom(now, files);
    return new ListenerCertificates(listener, settings, surroundings, { settings: now, files }, current);
  }

  get context(): SecureContext {
    return this.#current.context;
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #watch(): void {
    if (this.#closed) return;
    this.#timer = this.#surroundings.clock.setTimer(CHECK_MS, () => {
      void this.#renew().then(() => this.#watch());
    });
  }

  async #renew(): Promise<void> {
    const { disk, logger } = this.#surroundings;
    const settings = this.#settings();
    const listener = this.#listener;
    try {
      const files = await readFiles(settings, disk);
      const before = this.#tried;
      if (isDeepStrictEqual({ settings, files }, before)) {
        this.#warnBeforeEnd();
        return;
      }
      this.#tried = { settings, files };
      this.#current = await certificatesFrom(settings, files);
      this.#warnedMs = -Infinity;
      logger.info(
        { event: 'tls.certificates_reloaded', listener, validUntil: new Date(this.#current.validUntilMs) },
        'TLS certificates reloaded',
      );
    } catch (error) {
      const reason = (error as Error).message;
      if (this.#refusal === reason) return;
      this.#refusal = reason;
      logger.warn({ event: 'tls.certificate_reload_failed', listener, reason }, 'failed to reload TLS certificates, keeping the previous ones');
      return;
    }
    this.#refusal = undefined;
    this.#warnBeforeEnd();
  }

  #warnBeforeEnd(): void {
    const { clock, logger } = this.#surroundings;
    const { validUntilMs } = this.#current;
    const nowMs = clock.now();
    if (validUntilMs - nowMs > WARN_BEFORE_MS || nowMs - this.#warnedMs < DAY_MS) return;
    this.#warnedMs = nowMs;
    logger.warn(
      { event: 'tls.certificate_expiring', listener: this.#listener, validUntil: new Date(validUntilMs) },
      'TLS certificate expires soon or has expired',
    );
  }
}

async function readFiles({ keys, trusted }: TlsSettings, disk: Disk): Promise<StoreFiles> {
  const read = async (path: string | undefined): Promise<Uint8Array | undefined> => {
    if (path === undefined) return undefined;
    const bytes = await readWhole(disk, path);
    if (bytes === undefined)
      throw new CertificateError(`The TLS store file ${path} does not exist. Check the keystore and truststore locations.`);
    return bytes;
  };
  return { keys: await read(keys.location), trusted: await read(trusted.location) };
}
