import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiKey, errorName } from '@moldau/protocol';
import type { SaslStep } from './exchange.ts';
import { isApiAllowed, transition, type SaslEvent, type SaslState } from './sasl-state.ts';

const enabled = {
  mechanisms: new Map([
    ['A', { maxReauthMs: 0 }],
    ['B', { maxReauthMs: 5000 }],
  ]),
};
const accepted = (user: string, expiresAtMs?: number): SaslStep => ({
  kind: 'accepted',
  response: Buffer.alloc(0),
  user,
  expiresAtMs,
});

/**
 * Applies timed events. Returns the state, the error, and the error message or session lifetime after each.
 */
function transcript(...events: (readonly [number, string | SaslStep])[]): string[] {
  let state: SaslState = { phase: 'handshake' };
  return events.map(([ms, input]) => {
    const event: SaslEvent =
      typeof input === 'string'
        ? { kind: 'handshake', mechanism: input, framed: true }
        : { kind: 'step', step: input };
    const result = transition(state, event, enabled, { monotonicMs: ms, nowMs: 1_000_000 + ms });
    state = result.state;
    const { errorCode, errorMessage, lifetimeMs } = result.response;
    return [state.phase, errorName(errorCode), errorMessage ?? lifetimeMs].join(' ');
  });
}

test('authenticates, and rejects reauthentication of a session that does not expire', () => {
  assert.deepEqual(
    transcript(
      [0, 'A'],
      [1, { kind: 'challenge', response: Buffer.alloc(1) }],
      [2, accepted('al')],
      [9000, 'A'],
      [9001, accepted('al')],
    ),
    [
      'exchange NONE 0',
      'exchange NONE 0',
      'authenticated NONE 0',
      'authenticated ILLEGAL_SASL_STATE 0',
      'authenticated ILLEGAL_SASL_STATE SaslAuthenticate request received after successful authentication',
    ],
  );
});

test('an expiring session reauthenticates with the same user and mechanism, at most once per second', () => {
  const firstEvents = [
    [0, 'B'],
    [1, accepted('al')],
  ] as const;
  const firstResults = ['exchange NONE 0', 'authenticated NONE 5000'];
  assert.deepEqual(
    transcript(...firstEvents, [900, 'B'], [4000, 'B'], [4001, accepted('al', 1_000_000 + 6001)]),
    [...firstResults, 'authenticated ILLEGAL_SASL_STATE 0', 'exchange NONE 0', 'authenticated NONE 2000'],
  );
  assert.deepEqual(transcript(...firstEvents, [4000, 'B'], [4001, accepted('bo')]).slice(3), [
    'failed SASL_AUTHENTICATION_FAILED Cannot change principals during re-authentication from ' +
      'User:al: User:bo',
  ]);
  assert.deepEqual(transcript(...firstEvents, [4000, 'A'], [4001, accepted('al')]).slice(3), [
    "failed SASL_AUTHENTICATION_FAILED SASL mechanism 'A' requested by client is not supported for " +
      "re-authentication of mechanism 'B'",
  ]);
});

test('the failed state is final', () => {
  assert.deepEqual(transcript([0, 'C'], [1, 'A']), [
    'failed UNSUPPORTED_SASL_MECHANISM 0',
    'failed ILLEGAL_SASL_STATE 0',
  ]);
  assert.deepEqual(transcript([0, 'A'], [1, { kind: 'rejected' }], [2, accepted('al')]), [
    'exchange NONE 0',
    'failed SASL_AUTHENTICATION_FAILED Authentication failed during authentication due to invalid ' +
      'credentials with SASL mechanism A',
    'failed ILLEGAL_SASL_STATE SaslAuthenticate request received after successful authentication',
  ]);
});

test('each state allows only its own APIs', () => {
  const session = { user: 'al', mechanism: 'B', usesDelegationToken: false, expiresAtMs: 10 };
  const states: SaslState[] = [
    { phase: 'handshake' },
    { phase: 'exchange', mechanism: 'A', framed: true, startedMs: 0, previous: undefined },
    { phase: 'authenticated', session, startedMs: 0 },
    { phase: 'failed' },
  ];
  const keys = [ApiKey.ApiVersions, ApiKey.SaslHandshake, ApiKey.SaslAuthenticate, ApiKey.Produce];
  const allowedAt = (ms: number) =>
    states.map((state) => keys.map((key) => (isApiAllowed(state, key, ms) ? 1 : 0)).join(''));
  assert.deepEqual(allowedAt(9), ['1100', '1010', '1111', '0000']);
  assert.deepEqual(
    allowedAt(10),
    ['1100', '1010', '0100', '0000'],
    'an expired session allows only SaslHandshake',
  );
});

test('a credential that has just expired gives an expired session, and not an unlimited one', () => {
  const time = { monotonicMs: 0, nowMs: 1000 };
  const exchange = transition(
    { phase: 'handshake' },
    { kind: 'handshake', mechanism: 'A', framed: true },
    enabled,
    time,
  );
  const { state } = transition(exchange.state, { kind: 'step', step: accepted('al', 990) }, enabled, time);
  assert.equal(isApiAllowed(state, ApiKey.Produce, 0), false);
});
