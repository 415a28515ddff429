import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { DatabaseErrorCode } from './database.ts';
import { connectionError, statementError } from './postgres-connection.ts';

const withCode = (code: string): Error => Object.assign(new Error('no'), { code });

it('classifies statement errors by SQLSTATE', () => {
  const expected: Record<string, DatabaseErrorCode> = {
    ECONNRESET: 'OUTCOME_UNKNOWN', // no response
    EPIPE: 'OUTCOME_UNKNOWN',
    '08006': 'OUTCOME_UNKNOWN', // connection failure
    '57P01': 'OUTCOME_UNKNOWN', // server shutdown
    '40003': 'OUTCOME_UNKNOWN', // completion unknown
    '40001': 'CONFLICT', // serialization
    '40P01': 'CONFLICT', // deadlock
    '55P03': 'CONFLICT', // lock timeout
    '53100': 'UNAVAILABLE', // disk full
    '57014': 'UNAVAILABLE', // statement timeout
    '25006': 'UNAVAILABLE', // read-only standby
    '23505': 'NON_RETRIABLE', // unique violation
    '42P01': 'NON_RETRIABLE', // no such table
    XX000: 'NON_RETRIABLE', // internal error
  };
  for (const [code, meaning] of Object.entries(expected)) {
    assert.equal(statementError('db', 's', withCode(code)).code, meaning, code);
  }
});

it('does not know the outcome of a statement if a full disk has stopped the server', () => {
  const classify = (severity: string, file: string): DatabaseErrorCode =>
    statementError('db', 's', Object.assign(withCode('53100'), { severity, file })).code;
  assert.deepEqual(
    [
      classify('PANIC', 'xlog.c'),
      classify('PANIK', 'xlog.c'),
      classify('ERROR', 'fd.c'),
      classify('FEHLER', 'md.c'),
    ],
    ['OUTCOME_UNKNOWN', 'OUTCOME_UNKNOWN', 'UNAVAILABLE', 'UNAVAILABLE'],
  );
});

it('names the disk space as the cause of a partial write', () => {
  const error = Object.assign(new Error('wrote only 4096 of 8192 bytes'), { code: '53100' });
  assert.match(
    statementError('db', 's', error).message,
    /8192 bytes\. Check the server's free disk space\.$/,
  );
  assert.doesNotMatch(statementError('db', 's', withCode('25006')).message, /disk space/);
});

it('treats only authentication failures and unknown databases as permanent connection errors', () => {
  const codes = ['ECONNREFUSED', '57P03', '53300', '28P01', '3D000'];
  assert.deepEqual(
    codes.map((code) => connectionError('db', withCode(code)).code),
    ['UNAVAILABLE', 'UNAVAILABLE', 'UNAVAILABLE', 'NON_RETRIABLE', 'NON_RETRIABLE'],
  );
});
