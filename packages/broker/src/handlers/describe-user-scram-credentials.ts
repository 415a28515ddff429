import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
  newCredentialInfo,
  newDescribeUserScramCredentialsResponse,
  newDescribeUserScramCredentialsResult,
  type DescribeUserScramCredentialsRequest,
  type DescribeUserScramCredentialsResponse,
} from '@moldau/protocol/generated/describe-user-scram-credentials.ts';
import { describeCredentials } from '../security/scram/describe-credentials.ts';
import { AclOperation } from '../image/acl-binding.ts';
import { requireClusterOperation, CLUSTER_DENIAL } from './access/cluster-guards.ts';
import { defineApi } from './services.ts';

const describeUserScramCredentialsGuard = requireClusterOperation<
  DescribeUserScramCredentialsRequest,
  DescribeUserScramCredentialsResponse
>(AclOperation.DESCRIBE, () =>
  newDescribeUserScramCredentialsResponse({
    ...CLUSTER_DENIAL,
// Kafka repeats the error in a result with an empty user name.
results: [newDescribeUserScramCredentialsResult({ errorCode: CLUSTER_DENIAL.errorCode })],
  }),
);

export const describeUserScramCredentials = defineApi<
  DescribeUserScramCredentialsRequest,
  DescribeUserScramCredentialsResponse
>({
  request: describeUserScramCredentialsRequest,
  response: describeUserScramCredentialsResponse,
guard: describeUserScramCredentialsGuard,
  chunking: {
    levels: [{ requestField: 'users', responseField: 'results', keyFields: ['name'] }],
    size: 500,
    rejectsDuplicates: true,
  },
  handle(services, _context, request) {
    const users = request.users?.map(({ name }) => name) ?? null;
    return newDescribeUserScramCredentialsResponse({
      errorMessage: null,
      results: describeCredentials(services.metadata.image, users).map(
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
