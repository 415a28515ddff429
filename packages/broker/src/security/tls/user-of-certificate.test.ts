import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { testAuthority } from '@moldau/runtime/testing/test-certificates.ts';
import { subjectOf } from './distinguished-name.ts';
import { principalMapping } from './principal-mapping.ts';

const authority = testAuthority();

test(
  'formats the certificate subject as Java does',
  { skip: authority === undefined && 'needs openssl' },
  () => {
    const nameOf = (subject: string): string =>
      subjectOf(new X509Certificate(authority!.sign(subject).cert).raw);
    assert.equal(
      nameOf('/C=DE/ST=Berlin/O=Example, Inc./OU=Shop/CN=al'),
      'CN=al,OU=Shop,O=Example\\, Inc.,ST=Berlin,C=DE',
    );
    assert.equal(nameOf('/CN=#Jürgen /UID=u1'), 'UID=u1,CN=\\#Jürgen\\ ');
    assert.equal(nameOf('/CN=a/emailAddress=a@b'), '1.2.840.113549.1.9.1=#1603614062,CN=a');
  },
);

test(
  'a truncated certificate throws at any length',
  { skip: authority === undefined && 'needs openssl' },
  () => {
    const der = new X509Certificate(authority!.cert).raw;
    for (let length = 0; length < der.length; length += 7)
      assert.throws(() => subjectOf(der.subarray(0, length)), RangeError);
  },
);

test('the first rule that matches the whole subject determines the user', () => {
  const user = principalMapping(
    'RULE:^CN=(.*?),OU=(Shop|Store).*$/$1@$2/L, RULE:CN=([^,]+),O=x\\/y/$1/U,DEFAULT',
  );
  assert.equal(user('CN=Al,OU=Shop,O=Example'), 'al@shop');
  assert.equal(user('CN=Bo,O=x/y'), 'BO');
  assert.equal(user('CN=Bo,O=x/y,C=DE'), 'CN=Bo,O=x/y,C=DE');
  assert.equal(principalMapping('RULE:CN=a/b/')('CN=c'), undefined);
  assert.throws(() => principalMapping('RULE:a/b'), SyntaxError);
  assert.throws(() => principalMapping('DEFAULT,nonsense'), SyntaxError);
});
