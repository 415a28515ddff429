// Sends a scenario's requests to a broker over TCP. Each request uses its own connection, so that a delayed
// response does not block other requests.
import { connect } from 'node:net';
import { type Codec, Reader, responseHeaderVersion } from '@moldau/protocol';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';

/** The API version and client ID of a request. */
interface ScenarioClient {
  readonly apiVersion: number;
  readonly clientId?: string;
}

/** Returns a function that sends requests of one API. */
export type SenderFactory = <Request, Response>(
  request: Codec<Request>,
  response: Codec<Response>,
) => (message: Request, client: ScenarioClient) => Promise<Response>;

/** Creates senders for the broker at `address` (HOST:PORT). */
export function createSenderFactory(address: string): SenderFactory {
  const [host = '', port = ''] = address.split(':');
  return (request, response) =>
    (message, { apiVersion, clientId = 'scenarios' }) =>
      new Promise((resolve, reject) => {
        let received = Buffer.alloc(0);
        const socket = connect(Number(port), host);
        socket.on('error', reject);
        socket.on('close', () =>
          reject(new Error(`${request.name} ${apiVersion}: the connection was closed`)),
        );
        socket.on('data', (data: Buffer) => {
          received = Buffer.concat([received, data]);
          if (received.length < 4 || received.length < 4 + received.readInt32BE(0)) return;
          const reader = new Reader(received, 8);
          if (responseHeaderVersion(request.apiKey, apiVersion) >= 1) reader.unknownTags();
          resolve(response.decode(reader, apiVersion));
          socket.destroy();
        });
        socket.write(encodeRequestFrame(request, message, apiVersion, 1, clientId));
      });
}
