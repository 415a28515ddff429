// Imports Kafka's ACLs, SCRAM credentials and client quotas. `KafkaSecurity` collects them from the records
// of the KRaft metadata log, and `planSecurity` turns them into metadata changes.
//
// Invariants:
// - ACLs are adopted completely or not at all, because a missing ACL can grant access that Kafka denied.
// - No broker serves adopted ACLs without enforcing them, unless it has --reset-security.
// - The credentials and quotas that the data directory already has are unchanged.
import {
  type AclBinding,
  aclKey,
  alterClientQuotas,
  createAcls,
  type MetadataChange,
  type MetadataImage,
  quotaEntityKey,
  type ScramCredential,
  scramKey,
} from '@moldau/broker/metadata';
import { ErrorCode, uuidToString } from '@moldau/protocol';
import type { ClientQuotaRecord } from '@moldau/protocol/messages/metadata/client-quota-record';
import type { MetadataRecord } from '@moldau/protocol/records/metadata';
import { AdoptError } from './adopt-error.ts';

interface KafkaQuotas {
  readonly entity: ClientQuotaRecord['entity'];
  /** Keyed by quota name, such as `producer_byte_rate`. */
  readonly values: Map<string, number>;
}

/** The ACLs, SCRAM credentials and client quotas of a Kafka cluster. */
export class KafkaSecurity {
  /** Keyed by Kafka's ACL ID, which is the only field of a removal record. */
  readonly acls = new Map<string, AclBinding>();
  /** Keyed by `scramKey`. */
  readonly credentials = new Map<string, ScramCredential>();
  /** Keyed by `describeEntity`. */
  readonly quotas = new Map<string, KafkaQuotas>();

  /** Applies the next record of the metadata log. Ignores records of other types. */
  apply(record: MetadataRecord): void {
    if (record.message === undefined) return;
    if (record.name === 'AccessControlEntryRecord') {
      const { id, unknownTaggedFields: _, ...acl } = record.message;
      this.acls.set(uuidToString(id), acl);
    } else if (record.name === 'RemoveAccessControlEntryRecord') {
      this.acls.delete(uuidToString(record.message.id));
    } else if (record.name === 'UserScramCredentialRecord') {
      const { name, mechanism, iterations, salt, storedKey, serverKey } = record.message;
      this.credentials.set(scramKey(name, mechanism), {
        user: name,
        mechanism,
        iterations,
        salt: toBase64(salt),
        storedKey: toBase64(storedKey),
        serverKey: toBase64(serverKey),
      });
    } else if (record.name === 'RemoveUserScramCredentialRecord') {
      this.credentials.delete(scramKey(record.message.name, record.message.mechanism));
    } else if (record.name === 'ClientQuotaRecord') {
      this.#applyQuota(record.message);
    }
  }

  #applyQuota({ entity, key, value, remove }: ClientQuotaRecord): void {
    const id = describeEntity(entity);
    const quotas = this.quotas.get(id) ?? { entity, values: new Map() };
    if (remove) quotas.values.delete(key);
    else quotas.values.set(key, value);
    if (quotas.values.size === 0) this.quotas.delete(id);
    else this.quotas.set(id, quotas);
  }
}

const toBase64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64');

/** Returns a unique name such as `client-id=<default> user="alice"`, whatever the order of the components. */
function describeEntity(entity: KafkaQuotas['entity']): string {
  return entity
    .map(({ entityType, entityName }) =>
      entityName === null ? `${entityType}=<default>` : `${entityType}=${JSON.stringify(entityName)}`,
    )
    .sort()
    .join(' ');
}

/** The number of adopted ACL bindings, SCRAM users and quota entities. */
export interface SecurityCounts {
  readonly acls: number;
  readonly users: number;
  readonly quotas: number;
}

export interface SecurityPlan {
  readonly changes: readonly MetadataChange[];
  readonly counts: SecurityCounts;
  readonly notices: readonly string[];
}

interface SecurityPart {
  readonly changes: readonly MetadataChange[];
  readonly count: number;
  readonly notices: readonly string[];
}

/**
 * Computes the changes that add Kafka's ACLs, credentials and quotas to `image`.
 *
 * @throws AdoptError `UNSUPPORTED` if Moldau cannot store or enforce one of the ACLs
 */
export function planSecurity(kafka: KafkaSecurity, image: MetadataImage): SecurityPlan {
  const parts = [planAcls(kafka, image), planCredentials(kafka, image), planQuotas(kafka, image)] as const;
  return {
    changes: parts.flatMap((part) => part.changes),
    counts: { acls: parts[0].count, users: parts[1].count, quotas: parts[2].count },
    notices: parts.flatMap((part) => part.notices),
  };
}

function planAcls(kafka: KafkaSecurity, image: MetadataImage): SecurityPart {
  const acls = [...kafka.acls.values()];
  const { changes, response } = createAcls(image, acls);
  const notices: string[] = [];
  for (const [i, acl] of acls.entries()) {
    const { errorCode, errorMessage } = response[i]!;
    if (errorCode !== ErrorCode.NONE) throw unsupportedAcl(acl, errorMessage ?? `error ${errorCode}`);
  }
  if (acls.length > 0) {
    notices.push(
      'The broker needs an authorizer for the adopted ACLs. Start it with --secure, or ' +
        'set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer. Also copy ' +
        "super.users and allow.everyone.if.no.acl.found from Kafka's server.properties.",
    );
  }
  const count = new Set(acls.map(aclKey)).size;
  // Without recorded protections, the broker infers this one from the ACLs.
  if (count === 0 || image.protections === null) return { changes, count, notices };
  const protections = [...new Set([...image.protections, 'acls' as const])];
  return {
    changes: [...changes, { kind: 'acls-changed', added: [], removed: [], protections }],
    count,
    notices,
  };
}

const describeAcl = ({ principal, resourceName, host }: AclBinding): string =>
  `for ${principal} on "${resourceName}" from host ${host}`;

function unsupportedAcl(acl: AclBinding, reason: string): AdoptError {
  return new AdoptError(
    'UNSUPPORTED',
    `Cannot adopt the ACL ${describeAcl(acl)} (${reason}). Replace the ACL in Kafka, or use ` +
      '--without-security to skip all ACLs, SCRAM users and quotas.',
  );
}

function planCredentials(kafka: KafkaSecurity, image: MetadataImage): SecurityPart {
  // Compare users, not credentials. Otherwise a user could end up with a different password per mechanism.
  const existing = new Set(Array.from(image.scramCredentials.values(), ({ user }) => user));
  const credentials = [...kafka.credentials.values()];
  const added = credentials
    .filter(({ user }) => !existing.has(user))
    .map((credential) => ({ ...credential, createdVersion: image.version }));
  const users = new Set(added.map(({ user }) => user));
  const notices = [...new Set(credentials.map(({ user }) => user)).intersection(existing)].map(
    (user) => `SCRAM user "${user}" is skipped: the data directory already has a user of that name.`,
  );
  if (users.size > 0) {
    notices.push(
      'The adopted SCRAM users keep their passwords, but can authenticate only on a SASL listener. Start ' +
        "the broker with --secure, or with Kafka's listeners and sasl.enabled.mechanisms.",
    );
  }
  if (users.has('admin')) {
    notices.push(
      '--secure makes the adopted user "admin" a super user. Before you use that flag, write the ' +
        'password of this user to security/admin.password in the data directory.',
    );
  }
  return {
    changes: added.length === 0 ? [] : [{ kind: 'scram-credentials-changed', added, removed: [] }],
    count: users.size,
    notices,
  };
}

function planQuotas(kafka: KafkaSecurity, image: MetadataImage): SecurityPart {
  const notices: string[] = [];
  const alterations = [];
  for (const [name, { entity, values }] of kafka.quotas) {
    const key = quotaEntityKey(Object.fromEntries(entity.map((part) => [part.entityType, part.entityName])));
    if (image.clientQuotas.has(key))
      notices.push(`The quotas of ${name} are skipped: the data directory already has quotas for it.`);
    else
      alterations.push({
        entity,
        ops: Array.from(values, ([key, value]) => ({ key, value, remove: false })),
      });
  }
  const { changes, response } = alterClientQuotas(image, alterations, { validateOnly: false });
  for (const { entity, errorCode, errorMessage } of response) {
    if (errorCode !== ErrorCode.NONE)
      notices.push(`The quotas of ${describeEntity([...entity])} are skipped (${errorMessage}).`);
  }
  return { changes, count: changes.length, notices };
}
