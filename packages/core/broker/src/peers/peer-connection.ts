// A connection from this broker to another. It connects on first use and reconnects after a failure. Requests
// are pipelined, and responses are matched by correlation ID.
//
//   idle --request--> connecting, authenticating --> open --disconnect, timeout--> idle (requests rejected)
//                         | failure
//                         +--> idle; requests are rejected immediately during an exponential backoff
//
// Invariants:
// - Every request gets exactly one response or PeerError, within `requestTimeoutMs`.
// - Requests are never retried here, because only the caller knows whether that is safe.
import { backoff } from '@moldau/primitives';
import { type Codec, Reader, responseHeaderVersion } from '@moldau/protocol';
import {
  newSaslAuthenticateRequest,
  saslAuthenticateRequest,
  saslAuthenticateResponse,
} from '@moldau/protocol/messages/sasl-authenticate';
import {
  newSaslHandshakeRequest,
  saslHandshakeRequest,
  saslHandshakeResponse,
} from '@moldau/protocol/messages/sasl-handshake';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import type { Address, Clock, Connection, ConnectionHandler, Dialer, Random, Timer } from '@moldau/runtime';
import { nextInt32 } from '../resources/int32-counter.ts';
import {
  computePeerProof,
  type Membership,
  newNonce,
  PEER_MECHANISM,
  verifyPeerProof,
} from '../security/sasl/peer-authentication.ts';
import { type InProcessConnections, PeerError, type PeerErrorCode } from './peers.ts';

const MAX_RESPONSE_BYTES = 16 * 1024 * 1024;
/** Maximum number of pending requests. Further requests are rejected as UNREACHABLE. */
const MAX_PENDING_REQUESTS = 1_000;
const LENGTH_SIZE = 4;
const CORRELATION_ID_SIZE = 4;

export interface PeerConnectionOptions {
  readonly network: Dialer;
  readonly clock: Clock;
  readonly random: Random;
  readonly clientId: string;
  /**
   * The registry of connections opened by this process. Another broker in the same process uses it to
   * recognize this connection.
   */
  readonly inProcessConnections: InProcessConnections;
  /** Returns the remote broker's current address, or undefined if that broker is unknown. */
  address(): Address | undefined;
  /**
   * The credentials for authenticating to another process. Undefined if the remote broker runs in this
   * process.
   */
  readonly membership: Membership | undefined;
  readonly requestTimeoutMs: number;
  readonly reconnectBackoffMs: number;
  readonly reconnectBackoffMaxMs: number;
}

interface PendingRequest {
  readonly timer: Timer;
  readonly resolve: (response: Uint8Array) => void;
  readonly reject: (error: PeerError) => void;
}

export class PeerConnection {
  readonly #options: PeerConnectionOptions;
  readonly #pending = new Map<number, PendingRequest>();
  /** Frames to send once the connection is ready. */
  #unsent: Uint8Array[] = [];
  /** The open connection. Undefined until authentication has completed. */
  #connection: Connection | undefined;
  #authenticating: Connection | undefined;
  #connecting = false;
  #correlationId = 0;
  #failures = 0;
  #backoffUntilMs = -Infinity;
  #closed = false;

  constructor(options: PeerConnectionOptions) {
    this.#options = options;
  }

  /**
   * Sends a request and decodes its response. Rejects with a PeerError.
   *
   * @param connection set only for authentication requests, which are written directly to this connection
   */
  async request<Request, Response>(
    request: Codec<Request>,
    response: Codec<Response>,
    message: Request,
    connection?: Connection,
  ): Promise<Response> {
    const version = request.highestVersion;
    const buildFrame = (correlationId: number): Uint8Array =>
      encodeRequestFrame(request, message, version, correlationId, this.#options.clientId);
    const bytes = await (connection === undefined
      ? this.#exchange(buildFrame)
      : this.#send(buildFrame, connection));
    try {
      const reader = new Reader(bytes);
      if (responseHeaderVersion(request.apiKey, version) >= 1) reader.unknownTags();
      return response.decode(reader, version);
    } catch (error) {
      throw new PeerError('UNREACHABLE', 'failed to decode the response', { cause: error });
    }
  }

  /**
   * Called when the remote broker has left the cluster. Closes the connection and rejects the pending
   * requests. They could otherwise wait for their timeout, because a powered-off machine neither responds nor
   * closes the connection.
   */
  onBrokerRemoved(): void {
    this.#disconnect('UNKNOWN_BROKER', 'the broker has left the cluster');
  }

  reset(): void {
    this.#disconnect('UNREACHABLE', 'this broker has rejoined the cluster');
  }

  close(): void {
    this.#closed = true;
    this.#disconnect('CLOSED', 'this broker is shutting down');
  }

  #exchange(buildFrame: (correlationId: number) => Uint8Array): Promise<Uint8Array> {
    const { clock } = this.#options;
    if (this.#closed) return rejected('CLOSED', 'this broker is shutting down');
    if (this.#options.address() === undefined)
      return rejected('UNKNOWN_BROKER', 'the broker is not in the cluster metadata');
    if (clock.monotonic() < this.#backoffUntilMs)
      return rejected('UNREACHABLE', 'the broker is unreachable, waiting for the reconnect backoff');
    if (this.#pending.size >= MAX_PENDING_REQUESTS)
      return rejected(
        'UNREACHABLE',
        `there are already ${MAX_PENDING_REQUESTS} pending requests to the broker`,
      );
    return this.#send(buildFrame, this.#connection);
  }

  /**
   * @param connection the connection to write to. If it is undefined, the request is sent once a connection
   *   is ready.
   */
  #send(
    buildFrame: (correlationId: number) => Uint8Array,
    connection: Connection | undefined,
  ): Promise<Uint8Array> {
    const { clock, requestTimeoutMs } = this.#options;
    this.#correlationId = nextInt32(this.#correlationId);
    const correlationId = this.#correlationId;
    const frame = buildFrame(correlationId);
    return new Promise((resolve, reject) => {
      const timer = clock.setTimer(requestTimeoutMs, () => this.#onTimeout(correlationId));
      this.#pending.set(correlationId, { timer, resolve, reject });
      if (connection !== undefined) connection.write([frame]);
      else {
        this.#unsent.push(frame);
        this.#connect();
      }
    });
  }

  #connect(): void {
    const address = this.#options.address();
    if (this.#connecting || this.#authenticating !== undefined || address === undefined) return;
    this.#connecting = true;
    const responseReader = new ResponseReader((correlationId, response) =>
      this.#onResponse(correlationId, response),
    );
    let openedConnection: Connection | undefined;
    let isClosed = false;
    const handler: ConnectionHandler = {
      data: (bytes) => {
        try {
          responseReader.push(bytes);
        } catch (error) {
          openedConnection?.destroy(error as Error);
        }
      },
      drain: () => {},
      closed: (error) => {
        isClosed = true;
        if (openedConnection !== undefined) this.#options.inProcessConnections.remove(openedConnection);
        if (
          openedConnection === undefined ||
          (this.#connection !== openedConnection && this.#authenticating !== openedConnection)
        )
          return;
        this.#disconnect('UNREACHABLE', error?.message ?? 'the connection was closed');
      },
    };
    const onOpened = (connection: Connection): ConnectionHandler => {
      openedConnection = connection;
      this.#options.inProcessConnections.add(connection);
      return handler;
    };
    this.#options.network.connect(address, onOpened).then(
      (connection) => {
        this.#connecting = false;
        if (this.#closed || isClosed || this.#pending.size === 0) {
          connection.destroy();
          if (!this.#closed && isClosed)
            this.#onConnectFailure(new Error('the connection was closed immediately after connecting'));
          return;
        }
        void this.#authenticate(connection);
      },
      (error: unknown) => {
        this.#connecting = false;
        if (!this.#closed) this.#onConnectFailure(error as Error);
      },
    );
  }

  async #authenticate(connection: Connection): Promise<void> {
    const { membership, random } = this.#options;
    if (membership !== undefined) {
      this.#authenticating = connection;
      const binding = connection.tlsPeer?.channelBinding() ?? Buffer.alloc(0);
      try {
        await authenticateToPeer((...args) => this.request(...args, connection), membership, random, binding);
      } catch (error) {
        if (this.#authenticating !== connection) return;
        this.#onConnectFailure(error as Error);
        return;
      }
      if (this.#authenticating !== connection) return;
      this.#authenticating = undefined;
    }
    this.#failures = 0;
    this.#connection = connection;
    connection.write(this.#unsent.splice(0));
  }

  #onConnectFailure(error: Error): void {
    const { clock, random, reconnectBackoffMs, reconnectBackoffMaxMs } = this.#options;
    const policy = { initial: reconnectBackoffMs, max: reconnectBackoffMaxMs };
    this.#backoffUntilMs = clock.monotonic() + Math.round(backoff(policy, ++this.#failures, random));
    this.#disconnect('UNREACHABLE', error.message);
  }

  #onResponse(correlationId: number, response: Uint8Array): void {
    const pending = this.#pending.get(correlationId);
    if (pending === undefined) return;
    this.#pending.delete(correlationId);
    pending.timer.cancel();
    pending.resolve(response);
  }

  /**
   * Rejects a request that timed out. Also closes the connection, because a missing response blocks all later
   * responses.
   */
  #onTimeout(correlationId: number): void {
    const pending = this.#pending.get(correlationId);
    if (pending === undefined) return;
    this.#pending.delete(correlationId);
    pending.reject(new PeerError('TIMED_OUT', `no response within ${this.#options.requestTimeoutMs} ms`));
    this.#disconnect('UNREACHABLE', 'the connection was closed because an earlier request timed out');
  }

  /** Closes the connection and rejects all pending requests. */
  #disconnect(code: PeerErrorCode, reason: string): void {
    const connection = this.#connection ?? this.#authenticating;
    this.#connection = undefined;
    this.#authenticating = undefined;
    this.#unsent = [];
    connection?.destroy();
    const pending = [...this.#pending.values()];
    this.#pending.clear();
    for (const { timer, reject } of pending) {
      timer.cancel();
      reject(new PeerError(code, reason));
    }
  }
}

const rejected = (code: PeerErrorCode, reason: string): Promise<never> =>
  Promise.reject(new PeerError(code, reason));

/**
 * Splits the byte stream into response frames. Each frame consists of a length, a correlation ID and the rest
 * of the response.
 */
export class ResponseReader {
  readonly #onResponse: (correlationId: number, response: Uint8Array) => void;
  #chunks: Buffer[] = [];
  #bytes = 0;

  constructor(onResponse: (correlationId: number, response: Uint8Array) => void) {
    this.#onResponse = onResponse;
  }

  /** @throws Error if a frame has an invalid length */
  push(chunk: Uint8Array): void {
    // Copy the chunk, because the network layer reuses it after this call.
    this.#chunks.push(Buffer.from(chunk));
    this.#bytes += chunk.length;
    while (this.#bytes >= LENGTH_SIZE) {
      const length = this.#concatenate().readInt32BE(0);
      if (length < CORRELATION_ID_SIZE || length > MAX_RESPONSE_BYTES)
        throw new Error(
          `invalid response length ${length}: expected ${CORRELATION_ID_SIZE} to ${MAX_RESPONSE_BYTES} bytes`,
        );
      if (this.#bytes < LENGTH_SIZE + length) return;
      const all = this.#concatenate();
      const frameEnd = LENGTH_SIZE + length;
      this.#chunks = [all.subarray(frameEnd)];
      this.#bytes -= frameEnd;
      this.#onResponse(
        all.readInt32BE(LENGTH_SIZE),
        all.subarray(LENGTH_SIZE + CORRELATION_ID_SIZE, frameEnd),
      );
    }
  }

  #concatenate(): Buffer {
    const [first] = this.#chunks;
    if (this.#chunks.length === 1 && first !== undefined) return first;
    const joined = Buffer.concat(this.#chunks);
    this.#chunks = [joined];
    return joined;
  }
}

export type MemberCredentials = Omit<Membership, 'findSecret'>;

/**
 * Sends one request of the SASL exchange between broker processes (see security/sasl/peer-authentication.ts).
 */
type SendRequest = <Request, Response>(
  requestCodec: Codec<Request>,
  responseCodec: Codec<Response>,
  message: Request,
) => Promise<Response>;

/**
 * Runs the client side of mutual authentication. Rejects if either side cannot prove that it belongs to the
 * cluster.
 */
export async function authenticateToPeer(
  send: SendRequest,
  { id, secret }: MemberCredentials,
  random: Random,
  binding: Uint8Array,
): Promise<void> {
  const handshake = newSaslHandshakeRequest({ mechanism: PEER_MECHANISM });
  const { errorCode } = await send(saslHandshakeRequest, saslHandshakeResponse, handshake);
  if (errorCode !== 0)
    throw new Error("peer authentication failed: the peer does not support the cluster's SASL mechanism");
  const exchange = async (message: string): Promise<string> => {
    const request = newSaslAuthenticateRequest({ authBytes: Buffer.from(message) });
    const response = await send(saslAuthenticateRequest, saslAuthenticateResponse, request);
    if (response.errorCode !== 0)
      throw new Error("peer authentication failed: the peer rejected this process's cluster credentials");
    return Buffer.from(response.authBytes).toString('latin1');
  };
  const nonce = newNonce(random);
  const [peerNonce = '', proof = ''] = (await exchange(`${id} ${nonce}`)).split(' ');
  const transcript = { nonces: [nonce, peerNonce] as const, binding };
  if (!verifyPeerProof(proof, 'asked', secret, transcript))
    throw new Error('peer authentication failed: the peer did not prove that it belongs to this cluster');
  await exchange(computePeerProof('asks', secret, transcript));
}
