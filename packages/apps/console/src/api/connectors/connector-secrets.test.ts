import assert from 'node:assert/strict';
import { test } from 'node:test';
import { maskText } from './connector-secrets.ts';

test('keeps the words that only contain a short secret', () => {
  const config = { 'connection.password': 'postgres', 'api.token': 'e' };
  assert.equal(
    maskText('org.postgresql: rejected "postgres" in password%3Dpostgres', config, []),
    'org.postgresql: rejected "********" in password%3D********',
  );
});

test('keeps the values of configs that only describe a secret or a record key', () => {
  const config = {
    'basic.auth.credentials.source': 'URL',
    'oauth2.token.url': 'http://login',
    'transforms.outbox.table.field.event.key': 'id',
  };
  const text = 'The URL http://login returned no id';
  assert.equal(maskText(text, config, []), text);
});

test('masks a long secret anywhere, and the password of a URL by itself', () => {
  const config = { 'api.key': 'a+long(secret', 'token.url': 'http://me:hunter2@login' };
  assert.equal(maskText('xa+long(secretx, me:hunter2', config, []), 'x********x, me:********');
});
