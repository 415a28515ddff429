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
  credentialOf,
  MAX_ALTERATIONS,
  type CredentialUpsertion,
} from '../security/scram/alter-credentials.ts';
import { refusal, type Outcome } from '../settings/outcome.ts';
import { AclOperation } from '../image/acl-binding.ts';
import { needs, REFUSED } from './access/cluster-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

const TOO_MANY = refusal(
  ErrorCode.POLICY_VIOLATION,
  `A request can alter at most ${MAX_ALTERATIONS} credentials.`,
);

const alterUserScramCredentialsGuard = needs<
  AlterUserScramCredentialsRequest,
  AlterUserScramCredentialsResponse
>(AclOperation.ALTER, ({ deletions, upsertions }) =>
  newAlterUserScramCredentialsResponse({
    results: [...new Set([...deletions, ...upsertions].map(({ name }) => name))].map((user) =>
      newAlterUserScramCredentialsResult({ ...REFUSED, user }),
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
    const { turns } = services;
    const answeredAlike = async (outcome: Outcome) => {
      const users = new Set<string>();
      for (const altered of [deletions, upsertions])
        await turns.each(connection, altered, ({ name }) => users.add(name));
      const results: AlterUserScramCredentialsResult[] = [];
      await turns.each(connection, users, (user) =>
        results.push(newAlterUserScramCredentialsResult({ user, ...outcome })),
      );
      return newAlterUserScramCredentialsResponse({ results });
    };
    if (deletions.length + upsertions.length > MAX_ALTERATIONS) return answeredAlike(TOO_MANY);
    // Hash first, so that the metadata store does not have to wait for it.
    const hashed = new Map<CredentialUpsertion, ScramCredential>();
    for (const upsertion of upsertions) {
      await turns.pause(connection);
      hashed.set(upsertion, credentialOf(upsertion));
    }
    const { answer, failure } = await propose(services, (image) =>
      alterCredentials(image, deletions, upsertions, (upsertion) => hashed.get(upsertion) as ScramCredential),
    );
    if (answer === undefined) return answeredAlike(failure);
    return newAlterUserScramCredentialsResponse({
      results: answer.map((result) => newAlterUserScramCredentialsResult(result)),
    });
  },
});
