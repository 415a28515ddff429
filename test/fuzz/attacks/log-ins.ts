// Sends nearly valid SASL exchanges, with messages that are mutated, reordered or from another mechanism.
// None may authenticate, and each must get a response or a disconnect.
import { ErrorCode, Reader } from '@moldau/protocol';
import { encodeRequestFrame } from '@moldau/protocol/request-frame.ts';
import {
  newSaslAuthenticateRequest,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
} from '@moldau/protocol/generated/sasl-authenticate.ts';
import { newSaslHandshakeRequest, saslHandshakeRequest } from '@moldau/protocol/generated/sasl-handshake.ts';
import type { Attack } from '../attack.ts';
import { mutateFrame, randomBytes } from '../mutate-frame.ts';
import { framed, RawConnection } from '../wire.ts';

const MECHANISMS = ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512', 'OAUTHBEARER', 'MOLDAU-PEER', 'GSSAPI', ''];
const MESSAGES = [
  '\0al\0secret',
  '\0\0',
  'n,,n=al,r=abcdefghijkl',
  'c=biws,r=x,p=eA==',
  'n,,\x01auth=Bearer x.y.z\x01\x01',
  'id abcdefghijklmnop',
  '\x01',
  '',
];
const LENGTH_SIZE = 4;
const AUTHENTICATE_CORRELATION_ID = 7;

export const saslExchanges: Attack = {
  name: 'sasl',
  async run(target, random) {
    if (target.saslPort === undefined) {
      await new Promise((resolve) => setTimeout(resolve, 1000));
      return;
    }
    using connection = await RawConnection.open(target.host, target.saslPort);
    if (connection === undefined) return;
    const version = random(2);
    const mechanism = newSaslHandshakeRequest({ mechanism: MECHANISMS[random(MECHANISMS.length)]! });
    await connection.send(encodeRequestFrame(saslHandshakeRequest, mechanism, version, 1, 'fuzz'));
    await connection.frame();
    for (let messages = 0; messages < 4 && !connection.ended; messages++) {
      const text = Buffer.from(MESSAGES[random(MESSAGES.length)]!, 'latin1');
      const authBytes = random(3) === 0 ? randomBytes(random, random(200)) : text;
      const frame =
        version === 0
          ? framed(authBytes)
          : encodeRequestFrame(
              saslAuthenticateRequest,
              newSaslAuthenticateRequest({ authBytes }),
              1,
              AUTHENTICATE_CORRELATION_ID,
              'fuzz',
            );
      const sent = random(4) === 0 ? mutateFrame(Buffer.from(frame), random) : frame;
      await connection.send(sent);
      target.count('SASL messages');
      const response = await connection.frame(1000);
      if (response === undefined || version === 0 || sent !== frame || response.readInt32BE(0) !== AUTHENTICATE_CORRELATION_ID)
        return;
      const { errorCode, authBytes: challenge } = saslAuthenticateResponse.decode(
        new Reader(response.subarray(LENGTH_SIZE)),
        1,
      );
      if (errorCode === ErrorCode.NONE && challenge.length === 0)
        target.findings.add(
          'a client authenticated without valid credentials',
          `${mechanism.mechanism}: ${text.toString('latin1')}`,
        );
    }
  },
};
