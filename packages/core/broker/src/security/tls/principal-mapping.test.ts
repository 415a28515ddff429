import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { createTestCa } from '@moldau/runtime/test-support';
import { readSubject } from './distinguished-name.ts';
import { compilePrincipalMapping } from './principal-mapping.ts';

const ca = createTestCa();

test('formats the certificate subject as Java does', { skip: ca === undefined && 'needs openssl' }, () => {
  const formatSubject = (subject: string): string =>
    readSubject(new X509Certificate(ca!.sign(subject).cert).raw);
  assert.equal(
    formatSubject('/C=DE/ST=Berlin/O=Example, Inc./OU=Shop/CN=al'),
    'CN=al,OU=Shop,O=Example\\, Inc.,ST=Berlin,C=DE',
  );
  assert.equal(formatSubject('/CN=#Jürgen /UID=u1'), 'UID=u1,CN=\\#Jürgen\\ ');
  assert.equal(formatSubject('/CN=a/emailAddress=a@b'), '1.2.840.113549.1.9.1=#1603614062,CN=a');
});

test('a truncated certificate throws at any length', { skip: ca === undefined && 'needs openssl' }, () => {
  const der = new X509Certificate(ca!.cert).raw;
  for (let length = 0; length < der.length; length += 7)
    assert.throws(() => readSubject(der.subarray(0, length)), RangeError);
});

test('the first rule that matches the whole subject determines the user', () => {
  const mapping = compilePrincipalMapping(
    'RULE:^CN=(.*?),OU=(Shop|Store).*$/$1@$2/L, RULE:CN=([^,]+),O=x\\/y/$1/U,DEFAULT',
  );
  assert.equal(mapping('CN=Al,OU=Shop,O=Example'), 'al@shop');
  assert.equal(mapping('CN=Bo,O=x/y'), 'BO');
  assert.equal(mapping('CN=Bo,O=x/y,C=DE'), 'CN=Bo,O=x/y,C=DE');
  assert.equal(compilePrincipalMapping('RULE:CN=a/b/')('CN=c'), undefined);
  assert.throws(() => compilePrincipalMapping('RULE:a/b'), SyntaxError);
  assert.throws(() => compilePrincipalMapping('DEFAULT,nonsense'), SyntaxError);
});
