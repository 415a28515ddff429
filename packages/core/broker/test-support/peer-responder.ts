// Runs both sides of the authentication between brokers, without a network.
import { SeededRandom } from '@moldau/runtime/simulated';
import { authenticateToPeer, type MemberCredentials } from '../src/peers/peer-connection.ts';
import { peerExchange } from '../src/security/sasl/peer-authentication.ts';

const NO_BINDING = Buffer.alloc(0);

/** Authenticates to a responder whose lookup returns `found`. Resolves to the responder's last step. */
export async function authenticateToResponder(
  initiator: MemberCredentials,
  found: string,
): Promise<string | undefined> {
  const random = new SeededRandom(1);
  const responder = { findSecret: async () => found };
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
