// Keeps a process from serving with a CA, a token key or a `password.encoder.secret` that differs from the
// cluster's. Clients would otherwise reach only some of the partitions, and tokens and stored secrets would
// work on only some of the brokers.
//
// Invariants:
// - A process that differs at startup never joins the cluster.
// - A running process that loads another CA reports it at once, and exits unless that is corrected.
// - A startup that fails does not encrypt the secrets key of a running cluster, which would lock it.
// - The reason is stored in PostgreSQL, so that `moldau cluster status` and the other brokers report it.
import { X509Certificate } from 'node:crypto';
import { hostname } from 'node:os';
import { dirname } from 'node:path';
import type { Clock, Timer } from '@moldau/runtime';
import type { BrokerConfig } from '../config/broker-config.ts';
import {
  type ClusterIdentity,
  describeRejection,
  fingerprintKey,
  IdentityTables,
} from '../metadata/postgres/cluster-identity.ts';
import {
  type ConfigCipher,
  type ConfigCipherOptions,
  openConfigCipher,
} from '../metadata/postgres/config-cipher.ts';
import { isEncryptedKey, type KeyEncoder } from '../metadata/postgres/key-encoder.ts';
import { MetadataError } from '../metadata/metadata-store.ts';
import type { IdentityProblem } from '../instrumentation/health/health-report.ts';
import { authenticates } from '../config/listeners.ts';
import { getCommonName, SHARED_FILES } from '../security/tls/certificate-authority.ts';
import type { Certificates } from '../security/tls/certificate-store.ts';
import { DatabaseError } from '../storage/postgres/database.ts';
import type { IdentityCheck, IdentitySources } from './storage.ts';

const IDENTITY_POLL_MS = 5000;
/**
 * A process exits at this many consecutive polls with a different CA. The time between them lets it reload
 * files that were copied one at a time.
 */
export const MAX_MISMATCHED_POLLS = 6;

const COPY_FILES = `Copy ${SHARED_FILES} into the security directory, from another broker or from your backup.`;
const UNENCRYPTED_KEY =
  'Clients authenticate, but a reader of the database or of its backups can decrypt the stored secrets. ' +
  'Set password.encoder.secret to the same long random value on all brokers, and restart them one at a time.';

export interface IdentityGuardOptions {
  readonly tables: IdentityTables;
  readonly encoder: KeyEncoder;
  readonly clock: Clock;
  /** The data directory. */
  readonly dir: string;
  /** If true, the database is a copy, which may be read without the cluster's CA and keys. */
  readonly readOnly: boolean;
  readonly session: () => string;
  readonly onFatal: (reason: Error) => void;
}

export class IdentityGuard implements IdentityCheck {
  problems: readonly IdentityProblem[] = [];
  readonly #options: IdentityGuardOptions;
  readonly #sources: IdentitySources;
  readonly #tokenKey: string | undefined;
  #mismatchedPolls = 0;
  #timer: Timer | undefined;
  #closed = false;

  private constructor(options: IdentityGuardOptions, sources: IdentitySources) {
    this.#options = options;
    this.#sources = sources;
    const { secretKey } = sources.config().tokens;
    this.#tokenKey = secretKey ? fingerprintKey(secretKey) : undefined;
  }

  /** @throws Error if the process differs from the cluster, or DatabaseError */
  static async start(options: IdentityGuardOptions, sources: IdentitySources): Promise<IdentityGuard> {
    const guard = new IdentityGuard(options, sources);
    await guard.#admit(await options.tables.read());
    await guard.#poll();
    return guard;
  }

  async record(): Promise<void> {
    const { tables, encoder, readOnly } = this.#options;
    const certificates = this.#managedCertificates();
    const ca = certificates && findIssuer(certificates)?.toString();
    if (readOnly) return;
    const isComplete = (identity: ClusterIdentity): boolean =>
      (ca === undefined || identity.ca !== undefined) &&
      (this.#tokenKey === undefined || identity.tokenKey !== undefined) &&
      !(encoder.hasSecret && hasUnencryptedKey(identity));
    // A process that is about to be rejected must leave no part of its identity behind.
    const complete = (identity: ClusterIdentity): ClusterIdentity =>
      this.#findMismatch(identity) === undefined
        ? {
            ...identity,
            ca: identity.ca ?? ca,
            tokenKey: identity.tokenKey ?? this.#tokenKey,
            secretsKey: identity.secretsKey && encoder.encrypt(identity.secretsKey),
          }
        : identity;
    const stored = await tables.read();
    await this.#admit(isComplete(stored) ? stored : await tables.update(complete));
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  async #admit(identity: ClusterIdentity): Promise<void> {
    const reason = this.#findMismatch(identity);
    await this.#options.tables.setRejection(hostname(), this.#options.dir, reason);
    if (reason !== undefined) throw new Error(reason);
  }

  async #poll(): Promise<void> {
    const { tables, clock, session } = this.#options;
    try {
      const certificates = this.#sources.certificates();
      const issuer = (certificates && findIssuer(certificates)?.fingerprint256) ?? null;
      const trusted = certificates?.trusted.map(({ fingerprint256 }) => fingerprint256) ?? [];
      await tables.reportCas(session(), { issuer, trusted });
      await this.#assess(await tables.read());
    } catch (error) {
      // The lease renewal already logs outages.
      if (!(error instanceof DatabaseError)) throw error;
    }
    if (!this.#closed) this.#timer = clock.setTimer(IDENTITY_POLL_MS, () => void this.#poll());
  }

  async #assess(identity: ClusterIdentity): Promise<void> {
    const { tables, dir, onFatal } = this.#options;
    // A process without --secure was admitted before the cluster had a CA, so a rolling restart is in
    // progress.
    const isSecure = this.#sources.securityDirectory !== undefined;
    const caMismatch = this.#findCaMismatch(identity);
    const critical = isSecure ? caMismatch : undefined;
    const needsRestart = (isSecure ? undefined : caMismatch) ?? this.#findKeyMismatch(identity);
    const trustsRetired = identity.retiredCa && this.#trusts(new X509Certificate(identity.retiredCa));
    const warnings = [
      ...(needsRestart === undefined ? [] : [`This broker could not start again. ${needsRestart}`]),
      ...(trustsRetired
        ? [
            'This broker still trusts the retired CA. Run "moldau certificates rotate-ca finish" on its machine.',
          ]
        : []),
      ...(this.#exposesSecrets(identity) ? [UNENCRYPTED_KEY] : []),
      ...(await tables.listRejected()).map(describeRejection),
    ];
    this.problems = [
      ...(critical === undefined ? [] : [{ severity: 'critical', message: critical } as const]),
      ...warnings.map((message) => ({ severity: 'warning', message }) as const),
    ];
    this.#mismatchedPolls = critical === undefined ? 0 : this.#mismatchedPolls + 1;
    if (this.#mismatchedPolls < MAX_MISMATCHED_POLLS || this.#closed) return;
    await tables.setRejection(hostname(), dir, critical);
    this.close();
    onFatal(new Error(critical));
  }

  /** Returns undefined unless the inter-broker listener uses the files of `--secure`. */
  #managedCertificates(): Certificates | undefined {
    const { securityDirectory, config, certificates } = this.#sources;
    return securityDirectory !== undefined && usesDirectory(config(), securityDirectory)
      ? certificates()
      : undefined;
  }

  #trusts({ fingerprint256 }: X509Certificate): boolean {
    return this.#managedCertificates()?.trusted.some((ca) => ca.fingerprint256 === fingerprint256) === true;
  }

  #exposesSecrets(identity: ClusterIdentity): boolean {
    const { encoder, readOnly } = this.#options;
    const hasLogins = this.#sources.config().listeners.some(authenticates);
    return hasLogins && !readOnly && !encoder.hasSecret && hasUnencryptedKey(identity);
  }

  #findMismatch(identity: ClusterIdentity): string | undefined {
    return this.#findCaMismatch(identity) ?? this.#findKeyMismatch(identity);
  }

  #findCaMismatch({ ca, previousCa }: ClusterIdentity): string | undefined {
    if (ca === undefined) return undefined;
    const inUse = [ca, ...(previousCa === undefined ? [] : [previousCa])].map(
      (pem) => new X509Certificate(pem),
    );
    const name = getCommonName(inUse[0]!);
    const reset = '"moldau cluster identity --reset ca"';
    if (this.#sources.securityDirectory === undefined)
      return this.#options.readOnly
        ? undefined
        : `The cluster uses --secure with the CA "${name}", but this broker runs without --secure. Add the ` +
            `flag. To stop using it in the whole cluster, run ${reset}, and start with --reset-security.`;
    const certificates = this.#managedCertificates();
    if (certificates === undefined) return undefined;
    const isIssued = inUse.some(({ publicKey }) => certificates.own?.verify(publicKey));
    const untrusted = inUse.find((each) => !this.#trusts(each));
    if (isIssued && untrusted === undefined) return undefined;
    const problem = isIssued
      ? `This broker does not trust the cluster's CA "${getCommonName(untrusted!)}".`
      : `The certificate of this broker is not from the cluster's CA "${name}".`;
    return `${problem} ${COPY_FILES} If they are lost, run ${reset}.`;
  }

  #findKeyMismatch({ tokenKey, secretsKey }: ClusterIdentity): string | undefined {
    const { encoder, readOnly } = this.#options;
    const needsSecret = secretsKey !== undefined && (encoder.hasSecret || !readOnly);
    if (needsSecret && encoder.decode(secretsKey) === undefined) return encoder.describeMismatch();
    if (tokenKey === undefined || tokenKey === this.#tokenKey) return undefined;
    if (readOnly && this.#tokenKey === undefined) return undefined;
    const remedy =
      this.#sources.securityDirectory === undefined
        ? 'Set the same delegation.token.secret.key as on the other brokers.'
        : COPY_FILES;
    return (
      `The delegation token key of this broker ${this.#tokenKey === undefined ? 'is not set' : "differs from the cluster's"}. ` +
      `${remedy} To replace the key and invalidate all tokens, run "moldau cluster identity --reset token-key".`
    );
  }
}

/**
 * Like `openConfigCipher`, but records a rejection. The metadata needs the cipher before the guard starts.
 * @param dir the data directory
 */
export async function openAdmittedCipher(options: ConfigCipherOptions, dir: string): Promise<ConfigCipher> {
  try {
    return await openConfigCipher(options);
  } catch (error) {
    if (error instanceof MetadataError)
      await new IdentityTables(options.database).setRejection(hostname(), dir, error.message);
    throw error;
  }
}

function hasUnencryptedKey({ secretsKey }: ClusterIdentity): boolean {
  return secretsKey !== undefined && !isEncryptedKey(secretsKey);
}

function usesDirectory({ peerListener: { tls } }: BrokerConfig, directory: string): boolean {
  return [tls?.keys.location, tls?.trusted.location].every((path) => path && dirname(path) === directory);
}

function findIssuer({ own, trusted }: Certificates): X509Certificate | undefined {
  return trusted.find(({ publicKey }) => own?.verify(publicKey));
}
