// The `admin.tokens` API (KIP-48). A delegation token is a temporary secret that authenticates as its owner.
// Only a client that authenticated with SASL can create one.

import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
  newCreateDelegationTokenRequest,
} from '@moldau/protocol/generated/create-delegation-token.ts';
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
  newDescribeDelegationTokenRequest,
} from '@moldau/protocol/generated/describe-delegation-token.ts';
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
  newExpireDelegationTokenRequest,
} from '@moldau/protocol/generated/expire-delegation-token.ts';
import {
  newRenewDelegationTokenRequest,
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
} from '@moldau/protocol/generated/renew-delegation-token.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { integerFrom } from '../core/arguments.ts';
import { askOne } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';

export interface DelegationToken {
  readonly tokenId: string;
  /** The secret. Use it as the SCRAM password, with the token ID as the username. */
  readonly hmac: Uint8Array;
  /** The principal that the token authenticates as, for example `User:alice`. */
  readonly owner: string;
  /** The principal that created the token. Undefined before Kafka 3.3. */
  readonly requester: string | undefined;
  readonly renewers: readonly string[];
  /** The issue time. All token times are in milliseconds since the Unix epoch. */
  readonly issuedAt: number;
  readonly expiresAt: number;
  /** The latest expiry time that a renewal can set. */
  readonly maxAt: number;
}

export interface CreateTokenOptions extends CallOptions {
  /** The principals that may renew the token in addition to the owner, for example `User:bob`. */
  readonly renewers?: readonly string[];
  /** The maximum lifetime in milliseconds. Defaults to the broker's `delegation.token.max.lifetime.ms`. */
  readonly maxLifetime?: number;
  /** The owner of the token. Defaults to the caller. Requires Kafka 3.3 (KIP-373). */
  readonly owner?: string;
}

/**
 * Manages delegation tokens (KIP-48).
 *
 * The methods throw a KafkaError with DELEGATION_TOKEN_REQUEST_NOT_ALLOWED (the connection does not use
 * SASL), DELEGATION_TOKEN_AUTH_DISABLED, DELEGATION_TOKEN_NOT_FOUND, DELEGATION_TOKEN_OWNER_MISMATCH or
 * DELEGATION_TOKEN_EXPIRED.
 */
export interface TokensAdmin {
  create(options?: CreateTokenOptions): Promise<DelegationToken>;
  /**
   * Renews a token for `for` milliseconds from now, or for the broker's default period. Returns the new
   * expiry time in ms since the Unix epoch.
   */
  renew(hmac: Uint8Array, options?: CallOptions & { readonly for?: number }): Promise<number>;
  /**
   * Expires a token in `in` milliseconds, or immediately by default. Returns the expiry time in ms since the
   * Unix epoch.
   */
  expire(hmac: Uint8Array, options?: CallOptions & { readonly in?: number }): Promise<number>;
  /**
   * Lists the tokens that the caller may describe. With `owners`, returns only tokens whose owner, requester
   * or renewer is in that list.
   */
  list(options?: CallOptions & { readonly owners?: readonly string[] }): Promise<readonly DelegationToken[]>;
}

const createApi = { request: createDelegationTokenRequest, response: createDelegationTokenResponse };
const renewApi = { request: renewDelegationTokenRequest, response: renewDelegationTokenResponse };
const expireApi = { request: expireDelegationTokenRequest, response: expireDelegationTokenResponse };
const describeApi = { request: describeDelegationTokenRequest, response: describeDelegationTokenResponse };
const WITH_OWNER = 3;
/** The duration value that selects the broker's default. */
const BROKER_DEFAULT = -1;

export function tokensAdmin(door: AdminDoor): TokensAdmin {
  return {
    create: (options = {}) => createToken(door, options),
    renew: (hmac, options = {}) =>
      askOne(
        door,
        'renewing a delegation token',
        'controller',
        async (target, request) => {
          const message = newRenewDelegationTokenRequest({
            hmac,
            renewPeriodMs:
              options.for === undefined ? BROKER_DEFAULT : integerFrom(options.for, 1, '`for` (ms)'),
          });
          const answer = (await door.ask(target, renewApi, message, request)).message;
          return answer.errorCode === 0
            ? { value: answer.expiryTimestampMs }
            : { errorCode: answer.errorCode };
        },
        options,
      ),
    expire: (hmac, options = {}) =>
      askOne(
        door,
        'expiring a delegation token',
        'controller',
        async (target, request) => {
          // A negative period expires the token immediately.
          const expiryTimePeriodMs = options.in === undefined ? -1 : integerFrom(options.in, 0, '`in` (ms)');
          const message = newExpireDelegationTokenRequest({ hmac, expiryTimePeriodMs });
          const answer = (await door.ask(target, expireApi, message, request)).message;
          return answer.errorCode === 0
            ? { value: answer.expiryTimestampMs }
            : { errorCode: answer.errorCode };
        },
        options,
      ),
    list: (options = {}) => listTokens(door, options),
  };
}

function createToken(door: AdminDoor, options: CreateTokenOptions): Promise<DelegationToken> {
  const renewers = (options.renewers ?? []).map(principal);
  const maxLifetimeMs =
    options.maxLifetime === undefined
      ? BROKER_DEFAULT
      : integerFrom(options.maxLifetime, 1, '`maxLifetime` (ms)');
  const owner = options.owner === undefined ? undefined : principal(options.owner);
  return askOne(
    door,
    'creating a delegation token',
    'controller',
    async (target, request) => {
      const message = newCreateDelegationTokenRequest({
        renewers,
        maxLifetimeMs,
        ...(owner === undefined
          ? {}
          : { ownerPrincipalType: owner.principalType, ownerPrincipalName: owner.principalName }),
      });
      const minVersion = owner === undefined ? 0 : WITH_OWNER;
      const answer = (await door.ask(target, createApi, message, { ...request, minVersion })).message;
      if (answer.errorCode !== 0) return { errorCode: answer.errorCode };
      return {
        value: {
          tokenId: answer.tokenId,
          hmac: answer.hmac,
          owner: `${answer.principalType}:${answer.principalName}`,
          requester: requester(answer.tokenRequesterPrincipalType, answer.tokenRequesterPrincipalName),
          renewers: options.renewers ?? [],
          issuedAt: answer.issueTimestampMs,
          expiresAt: answer.expiryTimestampMs,
          maxAt: answer.maxTimestampMs,
        },
      };
    },
    options,
  );
}

function listTokens(
  door: AdminDoor,
  options: CallOptions & { readonly owners?: readonly string[] },
): Promise<readonly DelegationToken[]> {
  return askOne(
    door,
    'listing delegation tokens',
    'any',
    async (target, request) => {
      const message = newDescribeDelegationTokenRequest({ owners: options.owners?.map(principal) ?? null });
      const answer = (await door.ask(target, describeApi, message, request)).message;
      if (answer.errorCode !== 0) return { errorCode: answer.errorCode };
      return {
        value: answer.tokens.map((token) => ({
          tokenId: token.tokenId,
          hmac: token.hmac,
          owner: `${token.principalType}:${token.principalName}`,
          requester: requester(token.tokenRequesterPrincipalType, token.tokenRequesterPrincipalName),
          renewers: token.renewers.map(
            ({ principalType, principalName }) => `${principalType}:${principalName}`,
          ),
          issuedAt: token.issueTimestamp,
          expiresAt: token.expiryTimestamp,
          maxAt: token.maxTimestamp,
        })),
      };
    },
    options,
  );
}

function requester(type: string, name: string): string | undefined {
  return name === '' ? undefined : `${type}:${name}`;
}

/** @throws KafkaError INVALID_ARGUMENT */
function principal(text: string): { principalType: string; principalName: string } {
  const colon = text.indexOf(':');
  if (colon <= 0)
    throw clientError('INVALID_ARGUMENT', `a principal must have the form User:name, not ${JSON.stringify(text)}`);
  return { principalType: text.slice(0, colon), principalName: text.slice(colon + 1) };
}
