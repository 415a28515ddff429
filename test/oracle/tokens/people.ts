// Connects the scenario's principals to a server. Each principal has a separate, authenticated connection.
import assert from 'node:assert/strict';
import type { Asker } from '@moldau/broker/testing/ask.ts';
import { authenticate, handshake, logInByScram } from '@moldau/broker/testing/login-calls.ts';
import { askByName } from '../ask-by-name.ts';
import type { Doors } from '../doors.ts';
import type { Person, Server, Token } from './story.ts';

export function peopleAt({ open, now, settle }: Doors): Server {
  const clients = new Map<Person, Asker>();
  return {
    now,
    async ask(who, api, version, fields, token) {
      const client = clients.get(who) ?? (await enter(who, await open(who !== 'nobody'), token));
      clients.set(who, client);
      const answer = await askByName(client, api, fields, version);
      if (answer['errorCode'] === 0 && !api.startsWith('Describe')) await settle();
      return answer;
    },
  };
}

async function enter(who: Person, client: Asker, token: () => Token): Promise<Asker> {
  if (who === 'nobody') return client;
  if (who === 'al by token') {
    const { id, secret } = token();
    const password = Buffer.from(secret).toString('base64');
    assert.equal((await logInByScram(client, id, password, ',tokenauth=true')).errorCode, 0);
    return client;
  }
  await handshake(client, 'PLAIN');
  assert.equal((await authenticate(client, `\0${who}\0${who}`)).errorCode, 0);
  return client;
}
