import assert from 'node:assert/strict';
import test from 'node:test';
import { brokerError, clientError, UnreachableError } from '@moldau/client/test-support/internals';
import { explainError } from './command-failure.ts';
import { EXIT } from './exit-code.ts';

test("a connection timeout reports the last attempt's error, with the hint translated to CLI flags", () => {
  const cause = clientError('CONNECTION_FAILED', 'cannot connect to a:1: connection refused (ECONNREFUSED)', {
    hint: 'Check the port. Set `tls: true`, or the TLS options that the cluster requires.',
    cause: new Error('connect ECONNREFUSED 127.0.0.1:1'),
  });
  const unreachable = new UnreachableError('any text', 3000, { cause });
  for (const error of [unreachable, clientError('TIMED_OUT', 'wrapped', { cause: unreachable })]) {
    assert.deepEqual(explainError(error), {
      message: 'CONNECTION_FAILED: cannot connect to a:1: connection refused (ECONNREFUSED) (tried for 3 s)',
      code: 'CONNECTION_FAILED',
      hint: 'Check the port. Pass --tls (and --tls-ca for a private CA).',
      exitCode: EXIT.unreachable,
    });
  }
});

test('reports a port that accepts connections but never responds as unreachable', () => {
  const { message, hint, exitCode } = explainError(new UnreachableError('any text', 4000));
  assert.equal(message, 'TIMED_OUT: no broker responded within 4 s.');
  assert.match(hint!, /moldau doctor/);
  assert.equal(exitCode, EXIT.unreachable);
});

test('does not report a request timeout as an unreachable cluster', () => {
  const { exitCode } = explainError(clientError('TIMED_OUT', 'no response to Fetch within 4000 ms'));
  assert.equal(exitCode, EXIT.failed);
});

test('appends the cause only if the message does not already contain it', () => {
  const inner = clientError('PROTOCOL_ERROR', 'an HTTP server responded', { hint: 'Check the port.' });
  const outer = clientError('PROTOCOL_ERROR', 'an HTTP server responded', {
    broker: 'a:1',
    hint: 'Check the port.',
    cause: inner,
  });
  assert.equal(explainError(outer).message, 'PROTOCOL_ERROR: an HTTP server responded (broker a:1)');
  const serde = clientError('SERIALIZATION_FAILED', 'the value cannot be written', {
    cause: new Error('no number\nat x'),
  });
  assert.equal(
    explainError(serde).message,
    'SERIALIZATION_FAILED: the value cannot be written Cause: no number',
  );
});

test('a broker error gets a hint that names a diagnostic command', () => {
  const error = brokerError(3, { topic: 'orders' });
  assert.match(explainError(error).hint!, /moldau topics list/);
  assert.equal(explainError(error).exitCode, EXIT.notFound);
});
