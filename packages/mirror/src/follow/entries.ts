// Copies the entries of the source that belong to no topic: ACLs, SCRAM users, client quotas and group
// configs. All kinds follow one rule, which uses the claims in `MirrorImage.mirroredEntries`.
//
//   source      this cluster   claimed   action
//   has it      lacks it       any       claim it, and create it
//   has it      has the same   no        claim it
//   has it      differs        no        keep it, and report that
//   has it      differs        yes       replace it
//   lacks it    any            yes       remove it, and drop the claim
//
// Invariant: an entry is claimed before it is written, so a crash cannot leave a copy that is never revoked.
import { KafkaError } from '@moldau/client';
import type { Acl, CallOptions, QuotaEntity } from '@moldau/client/admin';
import { ErrorCode, errorName } from '@moldau/protocol';
import type {
  DescribeMirrorsResponse,
  ExportedCredential,
  OverriddenUser,
} from '@moldau/protocol/messages/describe-mirrors';
import { type Mirror, MirrorError } from '@moldau/protocol/mirror';
import { describeError, finding, type Finding } from '../finding.ts';
import type { Site } from '../site/site.ts';
import type { FollowContext } from './follow-context.ts';

/** The size of one metadata change. */
const ENTRIES_PER_CHANGE = 1000;

interface EntryKind<Entry> {
  /** The singular noun, which also starts each key. */
  readonly name: string;
  /** Identifies an entry, for its claim. */
  key(entry: Entry): string;
  /** Names an entry in messages. Default: its key. */
  describe?(entry: Entry): string;
  read(site: Site, call: CallOptions): Promise<Listing<Entry>>;
  /** Returns why an entry of the source must not be copied. */
  exclude?(entry: Entry): string | undefined;
  /** Replaces `before` with `after`. Either can be undefined. Resolves to the errors. */
  write(context: FollowContext, changes: readonly Change<Entry>[]): Promise<readonly unknown[]>;
}

interface Listing<Entry> {
  readonly entries: readonly Entry[];
  /** Copies the rest of the source's response, after the entries. */
  readonly finish?: (context: FollowContext) => Promise<void>;
}

interface User {
  readonly name: string;
  readonly credentials: readonly ExportedCredential[];
}

interface Change<Entry> {
  readonly before: Entry | undefined;
  readonly after: Entry | undefined;
}

const listAdded = <Entry>(changes: readonly Change<Entry>[]): Entry[] =>
  changes.flatMap(({ after }) => (after === undefined ? [] : [after]));
const listRemoved = <Entry>(changes: readonly Change<Entry>[]): Entry[] =>
  changes.flatMap(({ before, after }) => (after === undefined ? [before!] : []));
const listStaleKeys = (before: object = {}, after: object = {}): string[] =>
  Object.keys(before).filter((key) => !Object.hasOwn(after, key));
const sortKeys = <Value>(entries: readonly (readonly [string, Value])[]): Record<string, Value> =>
  Object.fromEntries(entries.toSorted(([a], [b]) => (a < b ? -1 : 1)));

const ACLS: EntryKind<Required<Acl>> = {
  name: 'ACL',
  key: (acl) =>
    JSON.stringify([
      acl.permission,
      acl.principal,
      acl.host,
      acl.operation,
      acl.resourceType,
      acl.pattern,
      acl.resourceName,
    ]),
  describe: ({ principal, permission, operation, resourceType, resourceName, pattern, host }) =>
    `"${principal} ${permission} ${operation} ${resourceType} ${resourceName}${pattern === 'prefixed' ? '*' : ''} from ${host}"`,
  read: async (site, call) => ({ entries: await site.admin.acls.list({}, call) }),
  exclude: ({ permission, principal, operation, resourceType }) =>
    permission === 'deny' && principal === 'User:*' && operation === 'write' && resourceType === 'topic'
      ? 'Such an ACL fences the source for a promotion, and would deny all writes here.'
      : undefined,
  async write({ local, call }, changes) {
    // A new ACL can be a denial, which must exist before an old one is removed.
    const created = await local.admin.acls.create(listAdded(changes), call);
    return [...created.errors, ...(await local.admin.acls.delete(listRemoved(changes), call)).errors];
  },
};

/** All credentials of a user are one entry. The source could otherwise add a password to a local user. */
const USERS: EntryKind<User> = {
  name: 'user',
  key: ({ name }) => name,
  async read(site, call) {
    const { users, overriddenUsers } = await exportUsers(site, call);
    const sorted = users.toSorted((a, b) => a.mechanism - b.mechanism);
    const entries = Array.from(
      Map.groupBy(sorted, ({ user }) => user),
      ([name, credentials]) => ({ name, credentials }),
    );
    return { entries, finish: (context) => copyOverrides(context, overriddenUsers) };
  },
  async write({ target, mirror }, changes) {
    await target.apply(mirror.name, {
      kind: 'set-users',
      added: listAdded(changes).flatMap(({ credentials }) => credentials),
      removed: changes.flatMap(({ before, after }) =>
        (before?.credentials ?? []).filter(
          ({ mechanism }) => after?.credentials.some((each) => each.mechanism === mechanism) !== true,
        ),
      ),
    });
    return [];
  },
};

const QUOTAS: EntryKind<{ readonly entity: QuotaEntity; readonly values: Readonly<Record<string, number>> }> =
  {
    name: 'quota',
    key: ({ entity }) => JSON.stringify(entity),
    read: async (site, call) => ({
      entries: (await site.admin.quotas.describe({}, call)).map(({ entity, values }) => ({
        entity: sortKeys(Object.entries(entity)),
        values: sortKeys(Object.entries(values)),
      })),
    }),
    async write({ local, call }, changes) {
      const requests = changes.map(({ before, after }) => ({
        entity: (after ?? before)!.entity,
        set: after?.values ?? {},
        remove: listStaleKeys(before?.values, after?.values),
      }));
      return (await local.admin.quotas.alter(requests, call)).errors;
    },
  };

const GROUP_CONFIGS: EntryKind<{ readonly name: string; readonly values: Readonly<Record<string, string>> }> =
  {
    name: 'group config',
    key: ({ name }) => name,
    async read({ admin }, call) {
      const resources = await admin.configs.listResources({ ...call, types: ['group'] });
      const described = (await admin.configs.describe(resources, call)).orThrow();
      const entries = described.flatMap((configs, index) => {
        const own = [...configs.values()].filter(
          ({ source, value, readOnly }) => source === 'group' && value !== null && !readOnly,
        );
        const values = sortKeys(own.map(({ name, value }) => [name, value!]));
        return own.length === 0 ? [] : [{ name: resources[index]!.name, values }];
      });
      return { entries };
    },
    async write({ local, call }, changes) {
      const requests = changes.map(({ before, after }) => ({
        type: 'group' as const,
        name: (after ?? before)!.name,
        set: after?.values ?? {},
        remove: listStaleKeys(before?.values, after?.values),
      }));
      return (await local.admin.configs.alter(requests, call)).errors;
    },
  };

/** Copies the kinds of entry that the mirror's definition asks for. */
export async function copyEntries(context: FollowContext): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const kind of listKinds(context.mirror)) {
    try {
      await copyKind(context, kind, findings);
    } catch (error) {
      if (!hasNoAcls(context.mirror, kind, error))
        findings.push(finding('entry-failed', `The ${kind.name}s cannot be copied: ${describeError(error)}`));
    }
  }
  return findings;
}

/**
 * Lists the entries of this cluster that a former standby has removed or changed, with one finding for each.
 * A mirror in the reverse direction must claim them, or a failback would undo revocations.
 */
export async function findDivergentEntries(
  context: Pick<FollowContext, 'source' | 'local' | 'target' | 'mirror' | 'call'>,
): Promise<Map<string, Finding>> {
  const { source, local, target, mirror, call } = context;
  const divergent = new Map<string, Finding>();
  for (const kind of listKinds(mirror)) {
    const read = (site: Site): Promise<Listing<unknown>> =>
      kind.read(site, call).catch((error: unknown) => {
        if (hasNoAcls(mirror, kind, error)) return { entries: [] };
        throw new MirrorError(
          ErrorCode.INVALID_REQUEST,
          `The ${kind.name}s cannot be compared: ${describeError(error)}`,
        );
      });
    const wanted = indexEntries(kind, await read(source));
    for (const [key, entry] of indexEntries(kind, await read(local))) {
      const isKept =
        target.image.mirroredEntries.has(key) ||
        kind.exclude?.(entry) !== undefined ||
        (kind === USERS && target.image.startupUsers.has((entry as User).name));
      if (isKept || JSON.stringify(entry) === JSON.stringify(wanted.get(key))) continue;
      const difference = wanted.has(key) ? 'differs from the one in' : 'is not in';
      divergent.set(
        key,
        finding(
          'divergent-entry',
          `The ${describeEntry(kind, entry)} of this cluster ${difference} the source.`,
        ),
      );
    }
  }
  return divergent;
}

const listKinds = ({ definition: { acls, standby } }: Mirror): readonly EntryKind<unknown>[] =>
  standby ? [ACLS, USERS, QUOTAS, GROUP_CONFIGS] : acls ? [ACLS] : [];

/** A standby of a cluster without an authorizer has no ACLs to copy. */
const hasNoAcls = ({ definition }: Mirror, kind: EntryKind<unknown>, error: unknown): boolean =>
  kind === ACLS && !definition.acls && error instanceof KafkaError && error.code === 'SECURITY_DISABLED';

const indexEntries = <Entry>(kind: EntryKind<Entry>, { entries }: Listing<Entry>): Map<string, Entry> =>
  new Map(entries.map((entry) => [`${kind.name} ${kind.key(entry)}`, entry]));

const describeEntry = <Entry>(kind: EntryKind<Entry>, entry: Entry): string =>
  `${kind.name} ${kind.describe?.(entry) ?? kind.key(entry)}`;

async function copyKind<Entry>(
  context: FollowContext,
  kind: EntryKind<Entry>,
  findings: Finding[],
): Promise<void> {
  const { source, local, target, mirror, call } = context;
  const prefix = `${kind.name} `;

  const listing = await kind.read(source, call);
  const wanted = indexEntries(kind, listing);
  const current = indexEntries(
    kind,
    await kind.read(local, call).catch((error: unknown) => {
      throw new MirrorError(
        ErrorCode.INVALID_CONFIG,
        `This cluster cannot store them. ${describeError(error)}`,
      );
    }),
  );
  const owners = target.image.mirroredEntries;
  const work: {
    readonly key: string;
    readonly change: Change<Entry> | undefined;
    readonly isKept: boolean;
  }[] = [];
  for (const [key, after] of wanted) {
    const [before, owner] = [current.get(key), owners.get(key)];
    const isEqual = JSON.stringify(before) === JSON.stringify(after);
    const isOwn = owner === mirror.name || (owner === undefined && (before === undefined || isEqual));
    const reason =
      kind.exclude?.(after) ?? (isOwn || isEqual ? undefined : 'This cluster has its own, which differs.');
    if (reason !== undefined)
      findings.push(finding('entry-skipped', `The ${describeEntry(kind, after)} is not copied. ${reason}`));
    else if (isOwn && (!isEqual || owner === undefined))
      work.push({ key, change: isEqual ? undefined : { before, after }, isKept: true });
  }
  for (const [key, owner] of owners) {
    if (owner !== mirror.name || !key.startsWith(prefix) || wanted.has(key)) continue;
    const before = current.get(key);
    work.push({ key, change: before && { before, after: undefined }, isKept: false });
  }
  for (let from = 0; from < work.length; from += ENTRIES_PER_CHANGE) {
    const part = work.slice(from, from + ENTRIES_PER_CHANGE);
    const added = part.filter(({ key, isKept }) => isKept && !owners.has(key)).map(({ key }) => key);
    if (added.length > 0) await target.apply(mirror.name, { kind: 'claim', added, removed: [] });
    const changes = part.flatMap(({ change }) => change ?? []);
    const errors = changes.length === 0 ? [] : await kind.write(context, changes);
    for (const error of errors)
      findings.push(
        finding('entry-failed', `One of the ${kind.name}s cannot be copied: ${describeError(error)}`),
      );
    // A claim is dropped once its entry is seen to be gone, so a failed removal is retried.
    const removed = part
      .filter(({ change, isKept }) => !isKept && change === undefined)
      .map(({ key }) => key);
    if (removed.length > 0) await target.apply(mirror.name, { kind: 'claim', added: [], removed });
  }
  await listing.finish?.(context);
}

async function exportUsers(site: Site, call: CallOptions): Promise<DescribeMirrorsResponse> {
  const response = await site.describeMoldau(true, call);
  if (response?.errorCode === ErrorCode.NONE) return response;
  const errorCode = response?.errorCode ?? ErrorCode.UNSUPPORTED_VERSION;
  const message = `${errorName(errorCode)}. The mirror's user needs CLUSTER_ACTION on a Moldau source.`;
  throw new MirrorError(errorCode, response?.errorMessage ?? message);
}

/**
 * Copies the revocations of passwords in `sasl.jaas.config`. They are never undone, so they need no claims.
 * The users that this cluster creates at startup keep their own passwords.
 */
async function copyOverrides(
  { target, mirror }: FollowContext,
  overriddenUsers: readonly OverriddenUser[],
): Promise<void> {
  const { staticOverrides, startupUsers } = target.image;
  const missing = overriddenUsers.filter(
    ({ user, isRemoved }) =>
      !startupUsers.has(user) &&
      (isRemoved ? staticOverrides.get(user) !== 'removed' : !staticOverrides.has(user)),
  );
  for (let from = 0; from < missing.length; from += ENTRIES_PER_CHANGE)
    await target.apply(mirror.name, {
      kind: 'override-passwords',
      users: missing.slice(from, from + ENTRIES_PER_CHANGE),
    });
}
