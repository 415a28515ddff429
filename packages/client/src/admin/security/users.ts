// The `admin.users` API: DescribeUserScramCredentials and AlterUserScramCredentials (KIP-554, Kafka 2.7). The
// client sends only the SaltedPassword of RFC 5802, never the password.

import { pbkdf2 } from 'node:crypto';
import { promisify } from 'node:util';
import { ErrorCode } from '@moldau/protocol';
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
  newAlterUserScramCredentialsRequest,
  type ScramCredentialDeletion,
  type ScramCredentialUpsertion,
} from '@moldau/protocol/messages/alter-user-scram-credentials';
import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
  newDescribeUserScramCredentialsRequest,
} from '@moldau/protocol/messages/describe-user-scram-credentials';
import { clientError } from '../../errors/kafka-error.ts';
import { requireInteger, requireNonEmpty, requireOneOf } from '../core/arguments.ts';
import { executeBatch, executeOne } from '../core/executor.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/admin-context.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';

export type ScramMechanism = 'SCRAM-SHA-256' | 'SCRAM-SHA-512';

const MECHANISMS: readonly ScramMechanism[] = ['SCRAM-SHA-256', 'SCRAM-SHA-512'];
const DIGESTS = {
  'SCRAM-SHA-256': { name: 'sha256', bytes: 32 },
  'SCRAM-SHA-512': { name: 'sha512', bytes: 64 },
} as const;
/** Kafka accepts SCRAM iteration counts from MIN_ITERATIONS to MAX_ITERATIONS. */
const MIN_ITERATIONS = 4_096;
const MAX_ITERATIONS = 16_384;
const SALT_BYTES = 20;

interface ScramUser {
  readonly user: string;
  readonly credentials: readonly { readonly mechanism: ScramMechanism; readonly iterations: number }[];
}

interface UserToSet {
  readonly user: string;
  readonly password: string;
  /** The SCRAM mechanism. Defaults to `SCRAM-SHA-512`. */
  readonly mechanism?: ScramMechanism;
  /** The SCRAM iteration count, from 4,096 (the default) to 16,384. */
  readonly iterations?: number;
}

interface UserToDelete {
  readonly user: string;
  readonly mechanism: ScramMechanism;
}

export interface UsersAdmin {
  /** Lists all users with SCRAM credentials. */
  list(options?: CallOptions): Promise<readonly ScramUser[]>;
  /**
   * Returns the SCRAM mechanisms and iteration counts of users.
   *
   * Per-user errors: RESOURCE_NOT_FOUND, CLUSTER_AUTHORIZATION_FAILED.
   */
  readonly describe: OneOrMany<string, ScramUser, CallOptions>;
  /**
   * Creates or replaces SCRAM credentials. A call must not list the same user twice.
   *
   * Per-user errors: UNACCEPTABLE_CREDENTIAL, CLUSTER_AUTHORIZATION_FAILED.
   */
  readonly set: OneOrMany<UserToSet, void, CallOptions, string>;
  /**
   * Deletes the credential of a user for one mechanism. Fails with RESOURCE_NOT_FOUND if that credential does
   * not exist. A call must not list the same user twice.
   */
  readonly delete: OneOrMany<UserToDelete, void, CallOptions, string>;
}

const describeApi = {
  request: describeUserScramCredentialsRequest,
  response: describeUserScramCredentialsResponse,
};
const alterApi = { request: alterUserScramCredentialsRequest, response: alterUserScramCredentialsResponse };
const derive = promisify(pbkdf2);

export function usersAdmin(context: AdminContext): UsersAdmin {
  return {
    list: (options = {}) =>
      executeOne(
        context,
        'listing users',
        'any',
        async (target, requestOptions) => {
          // Both an empty list and null select all users. We send an empty list, because Kafka 4.3 never
          // responds if an unauthorized caller sends null.
          const message = newDescribeUserScramCredentialsRequest({ users: [] });
          const response = (await context.request(target, describeApi, message, requestOptions)).message;
          if (response.errorCode !== 0)
            return { errorCode: response.errorCode, message: response.errorMessage };
          return { value: response.results.map(toScramUser) };
        },
        options,
      ),
    describe: oneOrMany((users, options = {}) =>
      executeBatch<string, ScramUser>(
        context,
        {
          description: 'describing users',
          items: users.map((user) => requireNonEmpty(user, 'a user')),
          send: async (target, batch, requestOptions) => {
            const message = newDescribeUserScramCredentialsRequest({
              users: batch.map((name) => ({ name })),
            });
            const response = (await context.request(target, describeApi, message, requestOptions)).message;
            if (response.errorCode !== 0) {
              return batch.map(() => ({ errorCode: response.errorCode, message: response.errorMessage }));
            }
            return batch.map((user) => {
              const found = response.results.find((result) => result.user === user);
              if (found?.errorCode === 0) return { value: toScramUser(found) };
              const errorCode = found?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
              return { errorCode, message: found?.errorMessage ?? null };
            });
          },
        },
        options,
      ),
    ),
    set: oneOrMany(async (users, options = {}) => {
      const upsertions = await Promise.all(users.map((user) => toUpsertion(context, user)));
      return alter(context, upsertions, (batch) => ({ upsertions: batch, deletions: [] }), options);
    }),
    delete: oneOrMany((users, options = {}) => {
      const deletions = users.map(({ user, mechanism }) => ({
        name: requireNonEmpty(user, 'a user'),
        mechanism: mechanismId(mechanism),
      }));
      return alter(context, deletions, (batch) => ({ upsertions: [], deletions: batch }), options);
    }),
  };
}

async function alter<Item extends { readonly name: string }>(
  context: AdminContext,
  items: readonly Item[],
  buildChanges: (batch: Item[]) => {
    upsertions: ScramCredentialUpsertion[];
    deletions: ScramCredentialDeletion[];
  },
  options: CallOptions,
): ReturnType<typeof executeBatch<string, void>> {
  if (new Set(items.map(({ name }) => name)).size < items.length) {
    throw clientError('INVALID_ARGUMENT', 'each user may occur only once per call');
  }
  const results = await executeBatch<Item, void>(
    context,
    {
      description: 'altering SCRAM credentials',
      items,
      route: (batch) => Promise.resolve(batch.map(() => ({ target: 'controller' as const }))),
      send: async (target, batch, requestOptions) => {
        const response = await context.request(
          target,
          alterApi,
          newAlterUserScramCredentialsRequest(buildChanges([...batch])),
          requestOptions,
        );
        return batch.map(({ name }) => {
          const found = response.message.results.find(({ user }) => user === name);
          if (found?.errorCode === 0) return { value: undefined };
          const errorCode = found?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
          return { errorCode, message: found?.errorMessage ?? null };
        });
      },
    },
    options,
  );
  return results.mapItems(({ name }) => name);
}

async function toUpsertion(context: AdminContext, input: UserToSet): Promise<ScramCredentialUpsertion> {
  const mechanism = input.mechanism ?? 'SCRAM-SHA-512';
  const iterations = requireInteger(input.iterations ?? MIN_ITERATIONS, MIN_ITERATIONS, '`iterations`');
  if (iterations > MAX_ITERATIONS) {
    throw clientError(
      'INVALID_ARGUMENT',
      `\`iterations\` must be at most ${MAX_ITERATIONS}, not ${iterations}`,
    );
  }
  const wireMechanism = mechanismId(mechanism);
  const salt = context.cluster.random.bytes(SALT_BYTES);
  const password = requireNonEmpty(input.password, 'a password');
  const saltedPassword = await saltPassword(password, salt, iterations, mechanism);
  return {
    name: requireNonEmpty(input.user, 'a user'),
    mechanism: wireMechanism,
    iterations,
    salt,
    saltedPassword,
  };
}

/**
 * Computes the SaltedPassword of RFC 5802. Like Kafka's Java client, this hashes the password's UTF-8 bytes
 * without SASLprep normalization.
 */
export async function saltPassword(
  password: string,
  salt: Uint8Array,
  iterations: number,
  mechanism: ScramMechanism,
): Promise<Uint8Array> {
  const { name, bytes } = DIGESTS[mechanism];
  return derive(Buffer.from(password, 'utf8'), salt, iterations, bytes, name);
}

function mechanismId(mechanism: ScramMechanism): number {
  return MECHANISMS.indexOf(requireOneOf(mechanism, MECHANISMS, '`mechanism`')) + 1;
}

function toScramUser(result: {
  readonly user: string;
  readonly credentialInfos: readonly { readonly mechanism: number; readonly iterations: number }[];
}): ScramUser {
  return {
    user: result.user,
    // Brokers return the credentials in any order.
    credentials: result.credentialInfos
      .toSorted((a, b) => a.mechanism - b.mechanism)
      .flatMap(({ mechanism, iterations }) => {
        const name = MECHANISMS[mechanism - 1];
        return name === undefined ? [] : [{ mechanism: name, iterations }];
      }),
  };
}
