import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import { peerExchange } from '../security/sasl/peer-authentication.ts';
import { authenticateToPeer, type MemberCredentials } from './peer-connection.ts';

const MEMBER = { id: 'a', secret: 'derived', storedSecret: 'stored' };
const NO_BINDING = Buffer.alloc(0);

/** Authenticates to a responder whose lookup returns `found`. Resolves to the responder's last step. */
async function authenticate(initiator: MemberCredentials, found: string): Promise<string | undefined> {
  const random = new SeededRandom(1);
  const responder = { id: 'b', secret: 'other', findSecret: async () => found };
  const exchange = peerExchange(responder, random, () => NO_BINDING);
  let kind: string | undefined;
  const send = async (_request: unknown, _response: unknown, message: unknown): Promise<never> => {
    const { authBytes } = message as { authBytes?: Uint8Array };
    if (authBytes === undefined) return { errorCode: 0 } as never;
    const step = await exchange.next(authBytes);
    kind = step.kind;
    return (
      step.kind === 'rejected' ? { errorCode: 58 } : { errorCode: 0, authBytes: step.response }
    ) as never;
  };
  await authenticateToPeer(send, initiator, random, NO_BINDING);
  return kind;
}

test('a member authenticates with its derived secret', async () => {
  assert.equal(await authenticate(MEMBER, 'derived'), 'accepted');
});

test('a member authenticates to an older broker, which takes the stored value for the secret', async () => {
  assert.equal(await authenticate(MEMBER, 'stored'), 'accepted');
});

test('authentication fails if either side has another secret', async () => {
  await assert.rejects(authenticate(MEMBER, 'guess'), /did not prove/);
  await assert.rejects(authenticate({ id: 'a', secret: 'stored' }, 'derived'), /did not prove/);
});
