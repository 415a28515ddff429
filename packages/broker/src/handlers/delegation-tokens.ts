// CreateDelegationToken, RenewDelegationToken, ExpireDelegationToken and DescribeDelegationToken (KIP-48,
// KIP-373).
//
// Invariants:
// - Only a client that authenticated by other means than a token can see or change tokens.
// - A token's HMAC appears only in responses to principals that may use it.
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
  newCreateDelegationTokenResponse,
  type CreateDelegationTokenRequest,
  type CreateDelegationTokenResponse,
} from '@moldau/protocol/generated/create-delegation-token.ts';
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
  newDescribeDelegationTokenResponse,
  newDescribedDelegationToken,
  type DescribeDelegationTokenRequest,
  type DescribeDelegationTokenResponse,
  type DescribedDelegationToken,
} from '@moldau/protocol/generated/describe-delegation-token.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
  newExpireDelegationTokenResponse,
  type ExpireDelegationTokenRequest,
  type ExpireDelegationTokenResponse,
} from '@moldau/protocol/generated/expire-delegation-token.ts';
import {
  newRenewDelegationTokenResponse,
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
  type RenewDelegationTokenRequest,
  type RenewDelegationTokenResponse,
} from '@moldau/protocol/generated/renew-delegation-token.ts';
import { expiryNow } from '@moldau/runtime';
import { AclOperation, CLUSTER_NAME, ResourceType } from '../image/acl-binding.ts';
import type { DelegationToken } from '../image/delegation-token.ts';
import type { MetadataImage } from '../image/image.ts';
import { newUuid } from '../metadata/new-id.ts';
import { BROKER_PRINCIPAL } from '../security/acls/access.ts';
import { ANONYMOUS } from '../security/sasl/login.ts';
import {
  createToken,
  expireToken,
  isValid,
  renewToken,
  type TokenDecision,
} from '../security/tokens/change-tokens.ts';
import { secretOf, tokenOf } from '../security/tokens/token-secret.ts';
import { propose } from './propose.ts';
import { defineApi, type RequestContext, type Services } from './services.ts';

const USER = 'User';
/** The timestamp in responses to requests that are rejected before any token is examined. */
const NO_TIME = -1;

const user = (principalName: string) => ({ principalType: USER, principalName });
/** Returns the ACL resource name of a user. */
const resourceOf = (name: string): string => `${USER}:${name}`;

/** Returns the token secret key, or the error if this client may not use the token APIs. */
function keyFor({ settings }: Services, { principal, connection }: RequestContext): string | ErrorCode {
  if (principal === ANONYMOUS || principal === BROKER_PRINCIPAL || connection.login.byToken)
    return ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;
  return settings.tokens.secretKey ?? ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED;
}

async function changed(
  services: Services,
  { connection }: RequestContext,
  decide: (image: MetadataImage, nowMs: number) => TokenDecision,
): Promise<DelegationToken | ErrorCode> {
  const { answer, failure } = await propose(services, (image): TokenDecision => {
    const nowMs = services.clock.now();
    // This broker may not have seen the deletion of the user yet. The proposal's image is always the newest.
    if (connection.login.credentialValidUntilMs(image) <= nowMs)
      return { changes: [], answer: ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED };
    return decide(image, nowMs);
  });
  return answer ?? failure.errorCode;
}

export const createDelegationToken = defineApi<CreateDelegationTokenRequest, CreateDelegationTokenResponse>({
  request: createDelegationTokenRequest,
  response: createDelegationTokenResponse,
  async handle(services, context, { ownerPrincipalType, ownerPrincipalName, renewers, maxLifetimeMs }) {
    const { access, audit, random, settings } = services;
    const { principal: requester, apiVersion } = context;
    const isForOther = ownerPrincipalName !== null && ownerPrincipalName !== '';
    const owner = isForOther ? ownerPrincipalName : requester;
    const who = {
      ...user(owner),
      ...(isForOther ? { principalType: ownerPrincipalType ?? '' } : {}),
      ...(apiVersion < 3
        ? {}
        : { tokenRequesterPrincipalType: USER, tokenRequesterPrincipalName: requester }),
    };
    const refused = (errorCode: ErrorCode, time = NO_TIME): CreateDelegationTokenResponse =>
      newCreateDelegationTokenResponse({
        ...who,
        errorCode,
        issueTimestampMs: time,
        expiryTimestampMs: time,
        maxTimestampMs: time,
      });
    const key = keyFor(services, context);
    if (key === ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED) return refused(key);
    if (
      owner !== requester &&
      !access.may(context, AclOperation.CREATE_TOKENS, ResourceType.USER, resourceOf(owner))
    ) {
      audit.refused(context, 'create-tokens', `user ${resourceOf(owner)}`);
      return refused(ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED);
    }
    if ([who, ...renewers].some(({ principalType }) => principalType !== USER))
      return refused(ErrorCode.INVALID_PRINCIPAL_TYPE);
    if (typeof key === 'number') return refused(key, 0);
    const asked = {
      id: newUuid(random),
      owner,
      requester,
      renewers: renewers.map(({ principalName }) => principalName),
    };
    const token = await changed(services, context, (image, nowMs) =>
      createToken(image, asked, maxLifetimeMs, settings.tokens, nowMs, expiryNow(services.clock)),
    );
    if (typeof token === 'number') return refused(token, 0);
    return newCreateDelegationTokenResponse({
      ...who,
      issueTimestampMs: token.issuedMs,
      expiryTimestampMs: token.expiresMs,
      maxTimestampMs: token.maxMs,
      tokenId: token.id,
      hmac: secretOf(token.id, key),
    });
  },
});

export const renewDelegationToken = defineApi<RenewDelegationTokenRequest, RenewDelegationTokenResponse>({
  request: renewDelegationTokenRequest,
  response: renewDelegationTokenResponse,
  async handle(services, context, { hmac, renewPeriodMs }) {
    const expiry = await moved(services, context, hmac, (image, id, nowMs) =>
      renewToken(image, id, context.principal, renewPeriodMs, services.settings.tokens, nowMs),
    );
    return newRenewDelegationTokenResponse(expiry);
  },
});

export const expireDelegationToken = defineApi<ExpireDelegationTokenRequest, ExpireDelegationTokenResponse>({
  request: expireDelegationTokenRequest,
  response: expireDelegationTokenResponse,
  async handle(services, context, { hmac, expiryTimePeriodMs }) {
    const expiry = await moved(services, context, hmac, (image, id, nowMs) =>
      expireToken(
        image,
        id,
        context.principal,
        expiryTimePeriodMs,
        nowMs,
        isAdministrator(services, context),
      ),
    );
    return newExpireDelegationTokenResponse(expiry);
  },
});

/** Changes the expiry time of the token with this HMAC. */
async function moved(
  services: Services,
  context: RequestContext,
  secret: Uint8Array,
  decide: (image: MetadataImage, id: string | undefined, nowMs: number) => TokenDecision,
) {
  const key = keyFor(services, context);
  const token =
    typeof key === 'number'
      ? key
      : await changed(services, context, (image, nowMs) => decide(image, tokenOf(secret, key), nowMs));
  if (typeof token !== 'number') return { expiryTimestampMs: token.expiresMs };
  const isRefused = token === ErrorCode.DELEGATION_TOKEN_REQUEST_NOT_ALLOWED;
  return { errorCode: token, expiryTimestampMs: isRefused ? NO_TIME : 0 };
}

export const describeDelegationToken = defineApi<
  DescribeDelegationTokenRequest,
  DescribeDelegationTokenResponse
>({
  request: describeDelegationTokenRequest,
  response: describeDelegationTokenResponse,
  async handle(services, context, { owners }) {
    const { clock, metadata, turns } = services;
    const key = keyFor(services, context);
    if (typeof key === 'number') return newDescribeDelegationTokenResponse({ errorCode: key });
    const asked =
      owners &&
      new Set(
        owners
          .filter(({ principalType }) => principalType === USER)
          .map(({ principalName }) => principalName),
      );
    const tokens: DescribedDelegationToken[] = [];
    for (const token of metadata.image.delegationTokens.values()) {
      await turns.pause(context.connection);
      const concerned = [token.owner, token.requester, ...token.renewers];
      if (!isValid(token, clock.now())) continue;
      if (asked !== null && !concerned.some((name) => asked.has(name))) continue;
      if (!concerned.includes(context.principal) && !maySee(services, context, token)) continue;
      tokens.push(described(token, key, context.apiVersion));
    }
    return newDescribeDelegationTokenResponse({ tokens });
  },
});

/**
 * May list and expire every token, unlike in Kafka. The same permission sets passwords and ACLs, so it gains no
 * access by this. Without an authorizer, every client has it.
 */
const isAdministrator = ({ access }: Services, context: RequestContext): boolean =>
  access.may(context, AclOperation.ALTER, ResourceType.CLUSTER, CLUSTER_NAME);

function maySee(services: Services, context: RequestContext, { id, owner }: DelegationToken): boolean {
  const { access } = services;
  return (
    isAdministrator(services, context) ||
    access.may(context, AclOperation.DESCRIBE, ResourceType.DELEGATION_TOKEN, id) ||
    access.may(context, AclOperation.DESCRIBE_TOKENS, ResourceType.USER, resourceOf(owner))
  );
}

function described(token: DelegationToken, key: string, apiVersion: number): DescribedDelegationToken {
  return newDescribedDelegationToken({
    ...user(token.owner),
    ...(apiVersion < 3
      ? {}
      : { tokenRequesterPrincipalType: USER, tokenRequesterPrincipalName: token.requester }),
    issueTimestamp: token.issuedMs,
    expiryTimestamp: token.expiresMs,
    maxTimestamp: token.maxMs,
    tokenId: token.id,
    hmac: secretOf(token.id, key),
    renewers: token.renewers.map(user),
  });
}
