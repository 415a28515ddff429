// Opens a connection to a broker of another process and authenticates it as a cluster member, before a Kafka
// client uses it. The client then needs no credentials of its own.
//
// Invariant: the client gets the connection only after both sides have proved their membership.
import { type Codec, Reader, responseHeaderVersion } from '@moldau/protocol';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import type { ConnectionHandler, Dialer, Random } from '@moldau/runtime';
import { authenticateToPeer, type MemberCredentials, ResponseReader } from './peer-connection.ts';

/** Returns a dialer whose connections have the brokers' principal. The caller's signal limits the wait. */
export function createMemberDialer(dialer: Dialer, credentials: MemberCredentials, random: Random): Dialer {
  return {
    async connect(address, open, signal) {
      // oxlint-disable-next-line prefer-const -- the handler reads it before it is assigned
      let client: ConnectionHandler | undefined;
      let pending: PromiseWithResolvers<Uint8Array> | undefined;
      let failure: Error | undefined;
      const responses = new ResponseReader((_, response) => pending?.resolve(response));
      const connection = await dialer.connect(
        address,
        (opened) => ({
          data(bytes) {
            if (client !== undefined) return client.data(bytes);
            try {
              responses.push(bytes);
            } catch (error) {
              opened.destroy(error as Error);
            }
          },
          drain: () => client?.drain(),
          closed(error) {
            failure = error ?? new Error('the broker closed the connection during peer authentication');
            pending?.reject(failure);
            client?.closed(error);
          },
        }),
        signal,
      );
      const send = async <Request, Response>(
        request: Codec<Request>,
        response: Codec<Response>,
        message: Request,
      ): Promise<Response> => {
        if (failure !== undefined) throw failure;
        const version = request.highestVersion;
        pending = Promise.withResolvers();
        connection.write([encodeRequestFrame(request, message, version, 0, 'moldau')]);
        const reader = new Reader(await pending.promise);
        if (responseHeaderVersion(request.apiKey, version) >= 1) reader.unknownTags();
        return response.decode(reader, version);
      };
      const abort = (): void => connection.destroy();
      signal?.addEventListener('abort', abort);
      try {
        signal?.throwIfAborted();
        const binding = connection.tlsPeer?.channelBinding() ?? Buffer.alloc(0);
        await authenticateToPeer(send, credentials, random, binding);
        if (failure !== undefined) throw failure;
      } catch (error) {
        connection.destroy();
        throw error;
      } finally {
        signal?.removeEventListener('abort', abort);
      }
      client = open(connection);
      return connection;
    },
  };
}
