// AlterUserScramCredentials and DescribeUserScramCredentials (KIP-554).
import {
  alterUserScramCredentialsRequest,
  type AlterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
  type AlterUserScramCredentialsResponse,
  type AlterUserScramCredentialsResult,
  type ScramCredentialDeletion,
  newAlterUserScramCredentialsResponse,
  newAlterUserScramCredentialsResult,
} from '@moldau/protocol/messages/alter-user-scram-credentials';
import {
  describeUserScramCredentialsRequest,
  type DescribeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
  type DescribeUserScramCredentialsResponse,
  newCredentialInfo,
  newDescribeUserScramCredentialsResponse,
  newDescribeUserScramCredentialsResult,
} from '@moldau/protocol/messages/describe-user-scram-credentials';
import { ErrorCode, OVERRIDE_STATIC_PASSWORD, overridesStaticPassword } from '@moldau/protocol';
import { AclOperation } from '@moldau/protocol/acls';
import type { BrokerConfig } from '../../config/broker-config.ts';
import { errorOutcome, type Outcome } from '../../config/outcome.ts';
import type { ScramCredential } from '../../metadata-image/credentials.ts';
import {
  alterCredentials,
  type CredentialDeletion,
  type CredentialUpsertion,
  describeCredentials,
  MAX_ALTERATIONS,
  saltedPassword,
  toScramCredential,
} from '../../security/scram-credentials.ts';
import type { BrokerContext, RequestContext } from '../context.ts';
import { checkArrayLengths, defineApi, listNames, succeeded } from '../define-api.ts';
import { CLUSTER_DENIAL, requireClusterOperation } from '../guard.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { proposeAccessChange } from '../propose.ts';

const TOO_MANY_ALTERATIONS = errorOutcome(
  ErrorCode.POLICY_VIOLATION,
  `A request can alter at most ${MAX_ALTERATIONS} credentials.`,
);

const readOverride = <Item extends ScramCredentialDeletion>(item: Item) => ({
  ...item,
  overridesStatic: overridesStaticPassword(item),
});

export const alterUserScramCredentials = defineApi<
  AlterUserScramCredentialsRequest,
  AlterUserScramCredentialsResponse
>({
  request: alterUserScramCredentialsRequest,
  response: alterUserScramCredentialsResponse,
  guard: requireClusterOperation(AclOperation.ALTER, (request, { broker, context }) =>
    rejectAll(broker, context, request, CLUSTER_DENIAL),
  ),
  audit: ({ upsertions }, { results }) => {
    const users = results.filter(succeeded).map(({ user }) => user);
    // Only a request that was not rejected is known to be small.
    if (users.length === 0) return [];
    const upserted = new Set(upsertions.map(({ name }) => name));
    return [
      { action: 'user.set', resources: listNames(users, (user) => upserted.has(user) && user) },
      { action: 'user.remove', resources: listNames(users, (user) => !upserted.has(user) && user) },
    ];
  },
  async handle(broker, context, request) {
    const { scheduler } = broker;
    const { connection } = context;
    const { deletions, upsertions } = request;
    if (deletions.length + upsertions.length > MAX_ALTERATIONS)
      return rejectAll(broker, context, request, TOO_MANY_ALTERATIONS);
    // Hash the passwords before proposing the change, so that hashing does not block the metadata store.
    const hashed = new Map<CredentialUpsertion, ScramCredential>();
    for (const upsertion of upsertions) {
      await scheduler.yieldIfNeeded(connection);
      hashed.set(readOverride(upsertion), toScramCredential(upsertion));
    }
    const deleted: CredentialDeletion[] = [];
    await scheduler.forEach(connection, deletions, (deletion) => deleted.push(readOverride(deletion)));
    const decide = (image: MetadataImage) =>
      alterCredentials(
        image,
        deleted,
        [...hashed.keys()],
        (upsertion) => hashed.get(upsertion) as ScramCredential,
        (user) => findStaticPasswords(broker.config, user).size > 0,
      );
    // Each node has its own `admin`.
    const isLocal = [...deletions, ...upsertions].every(({ name }) =>
      broker.metadata.image.startupUsers.has(name),
    );
    const { result, failure } = await proposeAccessChange(broker, context, decide, isLocal);
    if (result === undefined) return rejectAll(broker, context, request, failure);
    const { staticOverrides } = broker.metadata.image;
    const results = result.map((each) => ({
      ...newAlterUserScramCredentialsResult(each),
      ...(staticOverrides.has(each.user) && OVERRIDE_STATIC_PASSWORD),
    }));
    const upsertionsByUser = new Map(upsertions.map((upsertion) => [upsertion.name, upsertion]));
    for (const { user } of results.filter(succeeded)) {
      await scheduler.yieldIfNeeded(connection);
      if (staticOverrides.has(user)) continue;
      if (!(await hasOtherStaticPassword(broker.config, user, upsertionsByUser.get(user)))) continue;
      broker.logger.warn(
        { event: 'auth.static_password_remains', user },
        'user keeps its PLAIN password from sasl.jaas.config',
      );
    }
    return newAlterUserScramCredentialsResponse({ results });
  },
});

async function rejectAll(
  { scheduler }: BrokerContext,
  { connection }: RequestContext,
  { deletions, upsertions }: AlterUserScramCredentialsRequest,
  outcome: Outcome,
): Promise<AlterUserScramCredentialsResponse> {
  const users = new Set<string>();
  for (const altered of [deletions, upsertions])
    await scheduler.forEach(connection, altered, ({ name }) => users.add(name));
  const results: AlterUserScramCredentialsResult[] = [];
  await scheduler.forEach(connection, users, (user) =>
    results.push(newAlterUserScramCredentialsResult({ user, ...outcome })),
  );
  return newAlterUserScramCredentialsResponse({ results });
}

function findStaticPasswords({ listeners }: BrokerConfig, user: string): ReadonlySet<string> {
  return new Set(listeners.flatMap(({ sasl }) => sasl?.plainUsers?.get(user) ?? []));
}

/** Returns true if a listener's config gives the user a password other than that of `upsertion`. */
async function hasOtherStaticPassword(
  config: BrokerConfig,
  user: string,
  upsertion: CredentialUpsertion | undefined,
): Promise<boolean> {
  for (const password of findStaticPasswords(config, user))
    if (
      upsertion === undefined ||
      !(await saltedPassword(password, upsertion, false)).equals(upsertion.saltedPassword)
    )
      return true;
  return false;
}

export const describeUserScramCredentials = defineApi<
  DescribeUserScramCredentialsRequest,
  DescribeUserScramCredentialsResponse
>({
  request: describeUserScramCredentialsRequest,
  response: describeUserScramCredentialsResponse,
  guard: requireClusterOperation(AclOperation.DESCRIBE, () =>
    newDescribeUserScramCredentialsResponse({
      ...CLUSTER_DENIAL,
      // Like Kafka, repeat the top-level error in one result that has an empty user name.
      results: [newDescribeUserScramCredentialsResult({ errorCode: CLUSTER_DENIAL.errorCode })],
    }),
  ),
  chunking: {
    levels: [{ requestField: 'users', responseField: 'results', keyFields: ['name'] }],
    size: 500,
    rejectsDuplicates: true,
    // V8 adds the key of each lookup to its string table, and blocks the event loop while that table grows.
    checkWholeRequest(_broker, request: DescribeUserScramCredentialsRequest) {
      const error = checkArrayLengths(request);
      return error && (() => newDescribeUserScramCredentialsResponse(error));
    },
  },
  handle(broker, _context, request) {
    const users = request.users?.map(({ name }) => name) ?? null;
    return newDescribeUserScramCredentialsResponse({
      errorMessage: null,
      results: describeCredentials(broker.metadata.image, users).map(
        ({ user, errorCode, errorMessage, credentials }) =>
          newDescribeUserScramCredentialsResult({
            user,
            errorCode,
            errorMessage,
            credentialInfos: credentials.map(({ mechanism, iterations }) =>
              newCredentialInfo({ mechanism, iterations }),
            ),
          }),
      ),
    });
  },
});
