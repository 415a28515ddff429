// Keeps a process from serving with a CA or a token key that differs from the cluster's. Clients would
// otherwise reach only some of the partitions, and tokens would work on only some of the brokers.
//
// Invariants:
// - A process that differs at startup never joins the cluster.
// - A running process that loads another CA reports it at once, and exits unless that is corrected.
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
  type IdentityTables,
} from '../metadata/postgres/cluster-identity.ts';
import type { IdentityProblem } from '../instrumentation/health/health-report.ts';
import { getCommonName } from '../security/tls/certificate-authority.ts';
import type { Certificates } from '../security/tls/certificate-store.ts';
import { DatabaseError } from '../storage/postgres/database.ts';
import type { IdentityCheck, IdentitySources } from './storage.ts';

const IDENTITY_POLL_MS = 5000;
/**
 * A process exits at this many consecutive polls with a different CA. The time between them lets it reload
 * files that were copied one at a time.
 */
export const MAX_MISMATCHED_POLLS = 6;

const COPY_FILES =
  'Copy ca.pem, ca.key, token.key and admin.password into the security directory, from another broker or ' +
  'from your backup.';

export interface IdentityGuardOptions {
  readonly tables: IdentityTables;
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
    const { tables, readOnly } = this.#options;
    const certificates = this.#managedCertificates();
    const ca = certificates && findIssuer(certificates)?.toString();
    const stored = await tables.read();
    const isComplete = (ca === undefined || stored.ca) && (this.#tokenKey === undefined || stored.tokenKey);
    if (readOnly) return;
    await this.#admit(
      isComplete
        ? stored
        : await tables.update((identity) => ({
            ...identity,
            ca: identity.ca ?? ca,
            tokenKey: identity.tokenKey ?? this.#tokenKey,
          })),
    );
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  async #admit(identity: ClusterIdentity): Promise<void> {
    const reason = this.#findCaMismatch(identity) ?? this.#findKeyMismatch(identity);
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
            `flag. To stop using it in the whole cluster, run ${reset}.`;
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

  #findKeyMismatch({ tokenKey }: ClusterIdentity): string | undefined {
    if (tokenKey === undefined || tokenKey === this.#tokenKey) return undefined;
    if (this.#options.readOnly && this.#tokenKey === undefined) return undefined;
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

function usesDirectory({ peerListener: { tls } }: BrokerConfig, directory: string): boolean {
  return [tls?.keys.location, tls?.trusted.location].every((path) => path && dirname(path) === directory);
}

function findIssuer({ own, trusted }: Certificates): X509Certificate | undefined {
  return trusted.find(({ publicKey }) => own?.verify(publicKey));
}
