// Turns a request frame into a response frame: reads the header, looks up the API, then decodes, handles and
// encodes.
//
//   request:  [api key][version][correlation id][client id][tags] [body]
//   response: [length][correlation id][tags] [body]
//
// A malformed request closes the connection, as in Kafka, because nothing after it can be trusted. The
// exception is ApiVersions with an unknown version (KIP-511), which gets a v0 response with
// UNSUPPORTED_VERSION and the supported versions.
//
// Trailing bytes after a request are ignored, as in Kafka. librdkafka sends three extra bytes when it
// requests all topics with Metadata v9+, because it reserves four bytes for a one-byte null array length.
//
// Invariants:
// - Every request completes exactly once.
// - A bug in a handler closes one connection and does not crash the broker.
import {
  ApiKey,
  DecodeError,
  Reader,
  TooManyElements,
  Writer,
  requestHeaderVersion,
  responseHeaderVersion,
} from '@moldau/protocol';
import { apiVersionsResponse } from '@moldau/protocol/generated/api-versions.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { MAX_SYNC_ELEMENTS } from '@moldau/protocol/in-steps.ts';
import { requestHeader } from '@moldau/protocol/generated/request-header.ts';
import { buildApiVersionsResponse } from '../handlers/api-versions.ts';
import type { AnyApi, ClientConnection, Services } from '../handlers/services.ts';
import type { EncodedResponse, ReceivedFrame } from './request-pipeline.ts';
import { BROKER_PRINCIPAL } from '../security/acls/access.ts';
import type { RequestInterceptor } from './request-interceptor.ts';
import { decodeIncrementally, encodeIncrementally } from './long-messages.ts';
import { LargeRequestLimiter } from './long-requests.ts';
import { RunningRequest } from './running-request.ts';

const LENGTH_SIZE = 4;
/** The API key, version and correlation ID, which are the same in all header versions. */
const FIXED_HEADER_SIZE = 8;

/** The client sent an invalid request. The connection must be closed. */
export class InvalidRequestError extends Error {
  override readonly name = 'InvalidRequestError';
}

/** The connection that a request arrived on, as the dispatcher sees it. */
export interface RequestChannel {
  readonly clientHost: string;
  readonly connection: ClientConnection;
  /** The user name, or `ANONYMOUS` if the client has not authenticated. */
  readonly principal: string;
  /** Stops reading and starting requests for `ms`. Responses are still sent. */
  mute(ms: number): void;
  /** See RequestContext. With `force`, it never waits and may exceed the pool's limit. */
  reserveResponseBytes(requestedBytes: number, force: boolean): number | Promise<number>;
  onClosed(callback: () => void): () => void;
}

type Respond = (encoded: EncodedResponse | undefined) => void;
export type Fail = (error: Error) => void;

export class Dispatcher {
  readonly #services: Services;
  readonly #apis: ReadonlyMap<number, AnyApi>;
  readonly #largeRequests: LargeRequestLimiter;
  readonly #interceptor: RequestInterceptor | undefined;

  /** @param largeRequests shared by all brokers of the process */
  constructor(
    services: Services,
    apis: ReadonlyMap<number, AnyApi>,
    largeRequests = new LargeRequestLimiter(),
    interceptor?: RequestInterceptor,
  ) {
    this.#services = services;
    this.#apis = apis;
    this.#largeRequests = largeRequests;
    this.#interceptor = interceptor;
  }

  /**
   * Connections that are decoding a large request. Later requests wait, because requests must start in order.
   */
  readonly #decoding = new WeakMap<ClientConnection, Promise<void>>();

  /**
   * Handles a request. Calls exactly one of `respond` (with undefined if no response is expected) and `fail`
   * (which closes the connection), exactly once.
   */
  dispatch(received: ReceivedFrame, channel: RequestChannel, respond: Respond, fail: Fail): void {
    const { connection } = channel;
    const earlier = this.#decoding.get(connection);
    if (earlier !== undefined) {
      void earlier.then(() => this.dispatch(received, channel, respond, fail));
      return;
    }
    let handled: HandledRequest | Promise<HandledRequest>;
    try {
      handled = this.#decodeAndHandle(received, channel);
    } catch (error) {
      fail(error as Error);
      return;
    }
    if (!(handled instanceof Promise)) {
      this.#finish(handled, channel, respond, fail);
      return;
    }
    const pending = handled
      .then((decoded) => this.#finish(decoded, channel, respond, fail), fail)
      .then(() => void this.#decoding.delete(connection));
    this.#decoding.set(connection, pending);
  }

  #finish(handled: HandledRequest, channel: RequestChannel, respond: Respond, fail: Fail): void {
    const { running, result } = handled;
    const muteThrottled = (): void => {
      if (running !== undefined && running.throttleMs > 0) channel.mute(running.throttleMs);
    };
    // If the request is already throttled, mute now so that the requests queued after it do not start.
    muteThrottled();
    const complete = (encoded: EncodedResponse | undefined): void => {
      // The response is sent immediately. Throttling delays the client's next request (KIP-219).
      muteThrottled();
      running?.releasePermit();
      respond(encoded);
    };
    const failed = (error: Error): void => {
      running?.releasePermit();
      fail(error);
    };
    const finish = (response: unknown): void => {
      let encoded: EncodedResponse | undefined;
      try {
        encoded = response === undefined ? undefined : encodeResponse(handled, response);
      } catch (error) {
        if (error instanceof TooManyElements)
          encodeLargeResponse(handled, response, this.#services, channel.connection).then(complete, failed);
        else failed(error as Error);
        return;
      }
      complete(encoded);
    };
    if (result instanceof Promise) result.then(finish, failed);
    else finish(result);
  }

  #decodeAndHandle(received: ReceivedFrame, channel: RequestChannel): HandledRequest | Promise<HandledRequest> {
    const { frame } = received;
    if (frame.length < FIXED_HEADER_SIZE)
      throw new InvalidRequestError(`request of ${frame.length} bytes is shorter than its header`);
    const key = frame.readInt16BE(0);
    const version = frame.readInt16BE(2);
    const correlationId = frame.readInt32BE(4);
    const api = this.#apis.get(key);
    if (api === undefined)
      throw new InvalidRequestError(`unsupported API key ${key}`);
    if (version < api.request.lowestVersion || version > api.request.highestVersion) {
      if (key === ApiKey.ApiVersions) return this.#handleUnsupportedApiVersions(api, correlationId);
      throw new InvalidRequestError(
        `${api.request.name} has unsupported version ${version} (supported: ` + `${api.request.lowestVersion} to ${api.request.highestVersion})`,
      );
    }
    const { quotas, clock } = this.#services;
    // Client quotas do not apply to brokers.
    const startedMs = quotas.active && channel.principal !== BROKER_PRINCIPAL ? clock.monotonic() : undefined;
    const { maxArrayLength } = this.#services.config;
    const reader = new Reader(frame, 0, frame.length, Math.min(maxArrayLength, MAX_SYNC_ELEMENTS));
    try {
      const { clientId } = requestHeader.decode(reader, requestHeaderVersion(key, version));
      const request = api.request.decode(reader, version);
      return this.#handle({ api, version, correlationId, clientId, startedMs }, request, received, channel);
    } catch (error) {
      if (error instanceof TooManyElements && maxArrayLength > MAX_SYNC_ELEMENTS)
        return this.#decodeAndHandleLarge({ api, version, correlationId, clientId: null, startedMs }, received, channel);
      throw wrapDecodeError(error, api, version);
    }
  }

  async #decodeAndHandleLarge(header: ParsedHeader, received: ReceivedFrame, channel: RequestChannel): Promise<HandledRequest> {
    const { api, version, startedMs } = header;
    const { frame } = received;
    const { maxArrayLength } = this.#services.config;
    let closed = false;
    const unsubscribe = channel.onClosed(() => (closed = true));
    const decode = async (maxElements: number) => {
      if (closed) throw new InvalidRequestError('connection closed before the request was decoded');
      const reader = new Reader(frame, 0, frame.length, maxElements);
      const { clientId } = requestHeader.decode(reader, requestHeaderVersion(api.request.apiKey, version));
      const message = await decodeIncrementally(api.request, reader, version, this.#services, channel.connection);
      return { clientId, ...message };
    };
    try {
      // An inter-broker request is made on behalf of a client request that already holds a permit. Waiting
      // for another could deadlock.
      const admitted =
        channel.principal === BROKER_PRINCIPAL
          ? { decoded: await decode(maxArrayLength), release: undefined }
          : await this.#largeRequests.admit(channel.connection, maxArrayLength, decode);
      const { clientId, result, workedMs } = admitted.decoded;
      const adjustedStartMs = startedMs === undefined ? undefined : this.#services.clock.monotonic() - workedMs;
      try {
        return this.#handle({ ...header, clientId, startedMs: adjustedStartMs }, result, received, channel, admitted.release);
      } catch (error) {
        admitted.release?.();
        throw error;
      }
    } catch (error) {
      throw wrapDecodeError(error, api, version);
    } finally {
      unsubscribe();
    }
  }

  #handle(header: ParsedHeader, request: unknown, received: ReceivedFrame, channel: RequestChannel, releasePermit?: () => void): HandledRequest {
    const { api, version, correlationId, startedMs } = header;
    const { quotas, clock } = this.#services;
    const clientId = header.clientId ?? '';
    const activeQuotas = startedMs === undefined ? undefined : quotas;
    const running = new RunningRequest(received, channel, { apiVersion: version, clientId }, clock, activeQuotas);
    running.permit = releasePermit;
    running.startWork(startedMs);
    const result =
      this.#interceptor === undefined
        ? api.handle(this.#services, running, request)
        : this.#interceptor(
            {
              brokerId: this.#services.brokerId,
              apiKey: api.request.apiKey,
              apiVersion: version,
              clientId,
              fromBroker: channel.principal === BROKER_PRINCIPAL,
              message: request,
            },
            () => api.handle(this.#services, running, request),
          );
    running.pauseWork();
    return { api, version, correlationId, running, result };
  }

  #handleUnsupportedApiVersions(api: AnyApi, correlationId: number): HandledRequest {
    const result = buildApiVersionsResponse(this.#apis.values(), ErrorCode.UNSUPPORTED_VERSION);
    return {
      api: { ...api, response: apiVersionsResponse },
      version: 0,
      correlationId,
      running: undefined,
      result,
    };
  }
}

/** The header of a request whose API and version are supported. */
interface ParsedHeader {
  readonly api: AnyApi;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  /** When processing began. Undefined if request time is not measured. */
  readonly startedMs: number | undefined;
}

interface HandledRequest {
  readonly api: AnyApi;
  readonly version: number;
  readonly correlationId: number;
  /** Undefined if the request could not be decoded. */
  readonly running: RunningRequest | undefined;
  readonly result: unknown;
}

function wrapDecodeError(error: unknown, { request }: AnyApi, version: number): unknown {
  return error instanceof DecodeError
    ? new InvalidRequestError(`${request.name} version ${version} is malformed: ${error.message}`, { cause: error })
    : error;
}

function encodeResponse({ api, version, correlationId, running }: HandledRequest, response: unknown): EncodedResponse {
  running?.startWork();
  running?.throttleForWork();
  if (running !== undefined && running.throttleMs > 0)
    (response as { throttleTimeMs?: number }).throttleTimeMs = running.throttleMs;
  const writer = createResponseWriter(api, version, correlationId, MAX_SYNC_ELEMENTS);
  api.response.encode(writer, response, version);
  return finishResponse(writer, running);
}

/** Encodes a large response incrementally. */
async function encodeLargeResponse(
  { api, version, correlationId, running }: HandledRequest,
  response: unknown,
  services: Services,
  owner: object,
): Promise<EncodedResponse> {
  const writer = createResponseWriter(api, version, correlationId, Infinity);
  const workedMs = await encodeIncrementally(api.response, writer, response, version, services, owner);
  running?.startWork(services.clock.monotonic() - workedMs);
  return finishResponse(writer, running);
}

/** Creates a writer that already contains the length placeholder and the response header. */
function createResponseWriter(api: AnyApi, version: number, correlationId: number, maxElements: number): Writer {
  const writer = new Writer(undefined, maxElements);
  writer.int32(0, 'length');
  writer.int32(correlationId, 'correlationId');
  if (responseHeaderVersion(api.request.apiKey, version) >= 1) writer.unknownTags(undefined);
  return writer;
}

function finishResponse(writer: Writer, running: RunningRequest | undefined): EncodedResponse {
  writer.patchInt32(0, writer.length - LENGTH_SIZE);
  const chunks = writer.finish();
  running?.finishWork();
  const sent = running?.sentCallbacks ?? [];
  return { chunks, onSent: sent.length === 0 ? undefined : () => sent.forEach((callback) => callback()) };
}
