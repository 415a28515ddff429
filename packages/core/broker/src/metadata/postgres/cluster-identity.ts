// The cluster's identity: the CA and the keys that all of its brokers must have. A broker checks its own
// files against it (process/identity-guard.ts). Apart from the secrets key, PostgreSQL stores only
// certificates and fingerprints.
//
// The steps of `moldau certificates rotate-ca` move a CA through these fields:
//
//   nextCa --activate--> ca --activate (of the next rotation)--> previousCa --finish--> retiredCa
//
// Invariant: a broker only fills in a field that is not set, or encrypts the secrets key. Only an operator's
// command replaces a CA or a key.
import { scryptSync } from 'node:crypto';
import type { Database, Queries, Statement } from '../../storage/postgres/database.ts';

/** How long a broker that was rejected is reported. A broker that keeps restarting renews its entry. */
const REJECTION_MAX_AGE = `interval '10 minutes'`;

/** The certificates are in PEM format. */
export interface ClusterIdentity {
  /** The CA of `--secure` that signs the brokers' certificates. */
  readonly ca?: string | undefined;
  /** A CA that brokers and clients are learning to trust. It signs nothing yet. */
  readonly nextCa?: string | undefined;
  /** The CA whose certificates some brokers may still serve. */
  readonly previousCa?: string | undefined;
  /** The CA that brokers should no longer trust. */
  readonly retiredCa?: string | undefined;
  /** The fingerprint of `delegation.token.secret.key`. */
  readonly tokenKey?: string | undefined;
  /** The key of the stored secrets, as `KeyEncoder` writes it. It must not be logged or shown. */
  readonly secretsKey?: string | undefined;
}

/** The CAs that a running process has loaded, as SHA-256 fingerprints. */
export interface LoadedCas {
  /** The CA that signed the process's certificate. Null if the process does not trust that CA. */
  readonly issuer: string | null;
  readonly trusted: readonly string[];
}

export interface RejectedBroker {
  readonly host: string;
  readonly reason: string;
}

const READ: Statement = { name: 'identity_read', text: 'select value from identity' };
const LOCK: Statement = { name: '', text: 'select value from identity for update' };
const WRITE: Statement = { name: '', text: 'update identity set value = $1::text::jsonb' };
const REPORT_CAS: Statement = {
  name: 'identity_report',
  text: `
    update sessions set loaded_cas = $2::text::jsonb
    where id = $1 and loaded_cas is distinct from $2::text::jsonb`,
};
const LOADED_CAS: Statement = {
  name: '',
  text: `
    select host, broker_ids as "brokerIds", loaded_cas as cas from sessions
    where lease_end > clock_timestamp() order by broker_ids`,
};
const REJECT: Statement = {
  name: '',
  text: `
    with expired as (
      delete from rejected_brokers where at < now() - ${REJECTION_MAX_AGE} and (host, path) <> ($1, $2)
    )
    insert into rejected_brokers (host, path, reason) values ($1, $2, $3)
    on conflict (host, path) do update set reason = excluded.reason, at = now()`,
};
const ACCEPT: Statement = { name: '', text: 'delete from rejected_brokers where host = $1 and path = $2' };
const REJECTED: Statement = {
  name: 'identity_rejected',
  text: `select host, reason from rejected_brokers where at > now() - ${REJECTION_MAX_AGE} order by host limit 10`,
};

/** Every method rejects with a DatabaseError on failure. */
export class IdentityTables {
  readonly #database: Database;

  constructor(database: Database) {
    this.#database = database;
  }

  read(): Promise<ClusterIdentity> {
    return readValue(this.#database, READ);
  }

  /**
   * Replaces the identity with the result of `change`, and returns it. Concurrent updates run one at a time.
   * Nothing changes if `change` throws.
   */
  update(change: (identity: ClusterIdentity) => ClusterIdentity): Promise<ClusterIdentity> {
    return this.#database.transaction(async (queries) => {
      const changed = change(await readValue(queries, LOCK));
      await queries.query(WRITE, [JSON.stringify(changed)]);
      return changed;
    });
  }

  async reportCas(session: string, cas: LoadedCas): Promise<void> {
    await this.#database.query(REPORT_CAS, [session, JSON.stringify(cas)]);
  }

  /** Lists the live processes. `cas` is null for one that has not reported yet. */
  listLoadedCas() {
    return this.#database.query<{ host: string; brokerIds: readonly number[]; cas: LoadedCas | null }>(
      LOADED_CAS,
    );
  }

  /**
   * Records why the process with this host and data directory does not serve.
   * @param reason undefined to remove the entry
   */
  async setRejection(host: string, path: string, reason: string | undefined): Promise<void> {
    if (reason === undefined) await this.#database.query(ACCEPT, [host, path]);
    else await this.#database.query(REJECT, [host, path, reason]);
  }

  /** Lists up to ten brokers that were recently rejected and have not started since. */
  listRejected(): Promise<readonly RejectedBroker[]> {
    return this.#database.query<RejectedBroker>(REJECTED);
  }
}

async function readValue(queries: Queries, statement: Statement): Promise<ClusterIdentity> {
  return (await queries.query<{ value: ClusterIdentity }>(statement))[0]!.value;
}

/** Identifies a key. The hash is slow, because an operator may have chosen a key that can be guessed. */
export function fingerprintKey(key: string): string {
  return scryptSync(key, 'moldau key fingerprint', 16, { cost: 4096 }).toString('hex');
}

/** Returns the message with which `moldau cluster status` and the health report list a rejected broker. */
export function describeRejection({ host, reason }: RejectedBroker): string {
  return `A broker on ${host} does not serve. ${reason}`;
}
