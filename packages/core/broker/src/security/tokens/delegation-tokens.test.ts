import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { decodeSnapshot, encodeSnapshot } from '../../metadata-image/snapshot.ts';
import {
  createToken,
  expireToken,
  MAX_RENEWERS,
  MAX_SLOTS_PER_REQUESTER,
  removeTokensOfUsers,
  renewToken,
  type TokenProposal,
} from './delegation-tokens.ts';
import { computeTokenHmac, verifyTokenHmac } from './token-hmac.ts';

const LIFETIMES = { maxLifetimeMs: 1000, expiryMs: 100 };
const tokenRequest = (id: string, requester = 'al') => ({
  id,
  owner: requester,
  requester,
  renewers: ['bo'],
});

/** Applies a decision. Returns the new image, and the expiry time or the error name. */
function applyDecision(
  image: MetadataImage,
  { changes, response }: TokenProposal,
): [MetadataImage, number | string] {
  return [
    applyChanges(image, changes),
    typeof response === 'number' ? errorName(response) : response.expiresMs,
  ];
}

test('renewals extend a token up to its maximum lifetime', () => {
  let [image, expiry] = applyDecision(
    emptyImage(),
    createToken(emptyImage(), tokenRequest('t'), 250, LIFETIMES, 0),
  );
  assert.equal(expiry, 100);
  [image, expiry] = applyDecision(image, renewToken(image, 't', 'bo', 50, LIFETIMES, 60));
  assert.equal(expiry, 110);
  [image, expiry] = applyDecision(image, renewToken(image, 't', 'al', 5000, LIFETIMES, 100));
  assert.equal(expiry, 200);
  image = decodeSnapshot(encodeSnapshot(image));
  [image, expiry] = applyDecision(image, renewToken(image, 't', 'al', -1, LIFETIMES, 199));
  assert.equal(expiry, 250);
  assert.equal(
    applyDecision(image, renewToken(image, 't', 'al', -1, LIFETIMES, 250))[1],
    'DELEGATION_TOKEN_EXPIRED',
  );
  [image] = applyDecision(image, createToken(image, tokenRequest('next'), 0, LIFETIMES, 250));
  assert.deepEqual([...image.delegationTokens.keys()], ['next'], 'the expired token is removed');
});

test('only the owner and the renewers can expire a token', () => {
  const [image] = applyDecision(
    emptyImage(),
    createToken(emptyImage(), { ...tokenRequest('t'), requester: 'cy' }, 0, LIFETIMES, 0),
  );
  assert.equal(
    applyDecision(image, expireToken(image, 't', 'cy', -1, 1))[1],
    'DELEGATION_TOKEN_OWNER_MISMATCH',
  );
  assert.equal(applyDecision(image, expireToken(image, 'u', 'al', -1, 1))[1], 'DELEGATION_TOKEN_NOT_FOUND');
  const [later, expiry] = applyDecision(image, expireToken(image, 't', 'al', 7, 1));
  assert.deepEqual([later.delegationTokens.size, expiry], [1, 8]);
  const [ended, now] = applyDecision(image, expireToken(image, 't', 'bo', -1, 1));
  assert.deepEqual([ended.delegationTokens.size, now], [0, 1]);
});

test('one requester cannot fill the token pool', () => {
  const changes = Array.from({ length: MAX_SLOTS_PER_REQUESTER }, (_, index) => {
    return createToken(emptyImage(), tokenRequest(`t-${index}`), 0, LIFETIMES, 0).changes;
  });
  const image = applyChanges(emptyImage(), changes.flat());
  const create = (requester: string, nowMs: number, renewers = ['bo']) =>
    createToken(image, { ...tokenRequest('t', requester), renewers }, 0, LIFETIMES, nowMs).response;
  assert.equal(create('al', 1), ErrorCode.POLICY_VIOLATION);
  assert.notEqual(create('bo', 1), ErrorCode.POLICY_VIOLATION);
  assert.notEqual(create('al', 100), ErrorCode.POLICY_VIOLATION, 'its other tokens have expired');
  const many = Array.from({ length: MAX_RENEWERS + 1 }, (_, index) => `user-${index}`);
  assert.equal(create('bo', 1, many), ErrorCode.POLICY_VIOLATION);
});

test('large requesters leave the reserved slots to requesters that hold few', () => {
  const longNames = ['x'.repeat(32_000)];
  let image = emptyImage();
  const create = (requester: string, renewers: string[]): boolean => {
    const request = { ...tokenRequest(`t-${image.version}`, requester), renewers };
    const { changes } = createToken(image, request, 0, LIFETIMES, 0);
    image = applyChanges(image, changes);
    return changes.length > 0;
  };
  for (const renewers of [longNames, ['x'.repeat(5000)]])
    for (let user = 0; user < 20; user++) while (create(`eve-${user}`, renewers));
  assert.ok(encodeSnapshot(image).length < 5_000_000);
  for (let user = 0; user < 100; user++) assert.ok(create(`bob-${user}`, []));
});

test('an HMAC yields its token ID only with the right key', () => {
  const id = 'AAECAwQFBgcICQoLDA0ODw';
  const secret = computeTokenHmac(id, 'key');
  assert.equal(verifyTokenHmac(secret, 'key'), id);
  assert.equal(verifyTokenHmac(secret, 'another key'), undefined);
  assert.equal(verifyTokenHmac(secret.subarray(0, 63), 'key'), undefined);
  assert.equal(verifyTokenHmac(Buffer.concat([Buffer.alloc(16), secret.subarray(16)]), 'key'), undefined);
});

test('the removal of a user removes the tokens that it owns or has requested', () => {
  const request = { ...tokenRequest('t'), requester: 'cy' };
  const [image] = applyDecision(emptyImage(), createToken(emptyImage(), request, 0, LIFETIMES, 0));
  const countTokensWithout = (user: string): number =>
    applyChanges(image, removeTokensOfUsers(image, new Set([user]))).delegationTokens.size;
  assert.deepEqual(['al', 'cy', 'bo'].map(countTokensWithout), [0, 0, 1]);
});
