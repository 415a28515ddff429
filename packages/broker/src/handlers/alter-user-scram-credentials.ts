// AlterUserScramCredentials and DescribeUserScramCredentials (KIP-554).
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
  newAlterUserScramCredentialsResponse,
  newAlterUserScramCredentialsResult,
  type AlterUserScramCredentialsRequest,
  type AlterUserScramCredentialsResponse,
  type AlterUserScramCredentialsResult,
} from '@moldau/protocol/generated/alter-user-scram-credentials.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { ScramCredential } from '../image/scram-credential.ts';
import {
  alterCredentials,
  toScramCredential,
  MAX_ALTERATIONS,
  type CredentialUpsertion,
} from '../security/scram/alter-credentials.ts';
import { errorOutcome, type Outcome } from '../settings/outcome.ts';
import { AclOperation } from '../image/acl-binding.ts';
import { requireClusterOperation, CLUSTER_DENIAL } from './access/cluster-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

const TOO_MANY_ALTERATIONS = errorOutcome(
  ErrorCode.POLICY_VIOLATION,
  `A request can alter at most ${MAX_ALTERATIONS} credentials.`,
);

const alterUserScramCredentialsGuard = requireClusterOperation<
  AlterUserScramCredentialsRequest,
  AlterUserScramCredentialsResponse
>(AclOperation.ALTER, ({ deletions, upsertions }) =>
  newAlterUserScramCredentialsResponse({
    results: [...new Set([...deletions, ...upsertions].map(({ name }) => name))].map((user) =>
      newAlterUserScramCredentialsResult({ ...CLUSTER_DENIAL, user }),
    ),
  }),
);

export const alterUserScramCredentials = defineApi<
  AlterUserScramCredentialsRequest,
  AlterUserScramCredentialsResponse
>({
  request: alterUserScramCredentialsRequest,
  response: alterUserScramCredentialsResponse,
guard: alterUserScramCredentialsGuard,
  async handle(services, { connection }, { deletions, upsertions }) {
    const { scheduler } = services;
    const respondToAllWith = async (outcome: Outcome) => {
      const users = new Set<string>();
      for (const altered of [deletions, upsertions])
        await scheduler.forEach(connection, altered, ({ name }) => users.add(name));
      const results: AlterUserScramCredentialsResult[] = [];
      await scheduler.forEach(connection, users, (user) =>
        results.push(newAlterUserScramCredentialsResult({ user, ...outcome })),
      );
      return newAlterUserScramCredentialsResponse({ results });
    };
    if (deletions.length + upsertions.length > MAX_ALTERATIONS) return respondToAllWith(TOO_MANY_ALTERATIONS);
    // Hash first, so that the metadata store does not have to wait for it.
    const hashed = new Map<CredentialUpsertion, ScramCredential>();
    for (const upsertion of upsertions) {
      await scheduler.yieldIfNeeded(connection);
      hashed.set(upsertion, toScramCredential(upsertion));
    }
    const { result, failure } = await propose(services, (image) =>
      alterCredentials(image, deletions, upsertions, (upsertion) => hashed.get(upsertion) as ScramCredential),
    );
    if (result === undefined) return respondToAllWith(failure);
    return newAlterUserScramCredentialsResponse({
      results: result.map((result) => newAlterUserScramCredentialsResult(result)),
    });
  },
});
