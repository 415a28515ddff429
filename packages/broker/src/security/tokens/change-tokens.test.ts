import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import { applyChanges, emptyImage } from '../../image/apply-change.ts';
import type { MetadataImage } from '../../image/image.ts';
import { decodeSnapshot, encodeSnapshot } from '../../metadata/image-snapshot.ts';
import {
  createToken,
  expireToken,
  MAX_RENEWERS,
  MAX_TOKENS_OF_ONE,
  renewToken,
  type TokenDecision,
} from './change-tokens.ts';
import { secretOf, tokenOf } from './token-secret.ts';

const LIFETIMES = { maxLifetimeMs: 1000, expiryMs: 100 };
const asked = (id: string, requester = 'al') => ({ id, owner: requester, requester, renewers: ['bo'] });

/** Applies a decision. Returns the new image, and the expiry time or the error name. */
function outcome(image: MetadataImage, { changes, answer }: TokenDecision): [MetadataImage, number | string] {
  return [applyChanges(image, changes), typeof answer === 'number' ? errorName(answer) : answer.expiresMs];
}

test('renewals extend a token up to its maximum lifetime', () => {
  let [image, until] = outcome(emptyImage(), createToken(emptyImage(), asked('t'), 250, LIFETIMES, 0));
  assert.equal(until, 100);
  [image, until] = outcome(image, renewToken(image, 't', 'bo', 50, LIFETIMES, 60));
  assert.equal(until, 110);
  [image, until] = outcome(image, renewToken(image, 't', 'al', 5000, LIFETIMES, 100));
  assert.equal(until, 200);
  image = decodeSnapshot(encodeSnapshot(image));
  [image, until] = outcome(image, renewToken(image, 't', 'al', -1, LIFETIMES, 199));
  assert.equal(until, 250);
  assert.equal(
    outcome(image, renewToken(image, 't', 'al', -1, LIFETIMES, 250))[1],
    'DELEGATION_TOKEN_EXPIRED',
  );
  [image] = outcome(image, createToken(image, asked('next'), 0, LIFETIMES, 250));
  assert.deepEqual([...image.delegationTokens.keys()], ['next'], 'the expired token is removed');
});

test('only the owner and the renewers can expire a token', () => {
  const [image] = outcome(
    emptyImage(),
    createToken(emptyImage(), { ...asked('t'), requester: 'cy' }, 0, LIFETIMES, 0),
  );
  assert.equal(outcome(image, expireToken(image, 't', 'cy', -1, 1))[1], 'DELEGATION_TOKEN_OWNER_MISMATCH');
  assert.equal(outcome(image, expireToken(image, 'u', 'al', -1, 1))[1], 'DELEGATION_TOKEN_NOT_FOUND');
  const [later, until] = outcome(image, expireToken(image, 't', 'al', 7, 1));
  assert.deepEqual([later.delegationTokens.size, until], [1, 8]);
  const [ended, now] = outcome(image, expireToken(image, 't', 'bo', -1, 1));
  assert.deepEqual([ended.delegationTokens.size, now], [0, 1]);
});

test('one requester cannot fill the token pool', () => {
  const changes = Array.from({ length: MAX_TOKENS_OF_ONE }, (_, index) => {
    return createToken(emptyImage(), asked(`t-${index}`), 0, LIFETIMES, 0).changes;
  });
  const image = applyChanges(emptyImage(), changes.flat());
  const create = (requester: string, nowMs: number, renewers = ['bo']) =>
    createToken(image, { ...asked('t', requester), renewers }, 0, LIFETIMES, nowMs).answer;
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
    const request = { ...asked(`t-${image.version}`, requester), renewers };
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
  const secret = secretOf(id, 'key');
  assert.equal(tokenOf(secret, 'key'), id);
  assert.equal(tokenOf(secret, 'another key'), undefined);
  assert.equal(tokenOf(secret.subarray(0, 63), 'key'), undefined);
  assert.equal(tokenOf(Buffer.concat([Buffer.alloc(16), secret.subarray(16)]), 'key'), undefined);
});
