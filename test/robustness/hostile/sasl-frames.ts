// Builds SaslHandshake and SaslAuthenticate frames.
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import {
  newSaslAuthenticateRequest,
  saslAuthenticateRequest,
} from '@moldau/protocol/messages/sasl-authenticate';
import { newSaslHandshakeRequest, saslHandshakeRequest } from '@moldau/protocol/messages/sasl-handshake';

export const handshakeFrame = (mechanism: string): Buffer =>
  Buffer.from(
    encodeRequestFrame(saslHandshakeRequest, newSaslHandshakeRequest({ mechanism }), 1, 1, 'stranger'),
  );

export const authenticateFrame = (message: string | Uint8Array): Buffer =>
  Buffer.from(
    encodeRequestFrame(
      saslAuthenticateRequest,
      newSaslAuthenticateRequest({ authBytes: Buffer.from(message) }),
      2,
      2,
      'stranger',
    ),
  );
