// Connects the scenario's principals to a server. Each principal has a separate, authenticated connection.
import assert from 'node:assert/strict';
import type { RequestSender } from '@moldau/broker/testing/ask.ts';
import { authenticate, handshake, authenticateWithScram } from '@moldau/broker/testing/login-calls.ts';
import { requestByName } from '../ask-by-name.ts';
import type { SecuredServer } from '../doors.ts';
import type { Principal, Server, Token } from './story.ts';

export function connectPrincipals({ open, now, awaitPropagation }: SecuredServer): Server {
  const clients = new Map<Principal, RequestSender>();
  return {
    now,
    async send(principal, api, version, fields, token) {
      const client = clients.get(principal) ?? (await authenticateAs(principal, await open(principal !== 'nobody'), token));
      clients.set(principal, client);
      const response = await requestByName(client, api, fields, version);
      if (response['errorCode'] === 0 && !api.startsWith('Describe')) await awaitPropagation();
      return response;
    },
  };
}

async function authenticateAs(principal: Principal, client: RequestSender, token: () => Token): Promise<RequestSender> {
  if (principal === 'nobody') return client;
  if (principal === 'al by token') {
    const { id, secret } = token();
    const password = Buffer.from(secret).toString('base64');
    assert.equal((await authenticateWithScram(client, id, password, ',tokenauth=true')).errorCode, 0);
    return client;
  }
  await handshake(client, 'PLAIN');
  assert.equal((await authenticate(client, `\0${principal}\0${principal}`)).errorCode, 0);
  return client;
}
