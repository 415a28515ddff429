import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseConnectionUrl } from '../database/connection-url.ts';
import { replicaLogin } from './replica-login.ts';

test("the source's password goes neither to another server nor over a weaker connection", () => {
  const source = { url: parseConnectionUrl('postgres://a/shop?sslmode=require'), user: 'u', password: 'p' };
  const passwordFor = (url: string) => replicaLogin(parseConnectionUrl(`postgres://${url}`), source).password;
  assert.equal(passwordFor('a/copy?sslmode=require'), 'p');
  assert.equal(passwordFor('u:own@b/copy'), 'own');
  for (const url of ['b/copy?sslmode=require', 'a:1/copy?sslmode=require', 'a/copy?sslmode=disable'])
    assert.equal(passwordFor(url), undefined, url);
});
