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
// Tests can put an interceptor before the handlers, to inject errors, delays and disconnects:
//
//   dispatcher --message--> interceptor --handle()--> handler
//
// Invariants:
// - Every request completes exactly once.
// - A bug in a handler closes one connection and does not crash the broker.
import {
  ApiKey,
  type Codec,
  DecodeError,
  ErrorCode,
  isExtensionApi,
  Reader,
  requestHeaderVersion,
  REQUEST_STRING_LIMITS,
  responseHeaderVersion,
  TooManyElements,
  withMessageName,
  type Writer,
} from '@moldau/protocol';
import { apiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import { INCREMENTAL_CODECS } from '@moldau/protocol/messages/incremental-codecs';
import { requestHeader } from '@moldau/protocol/messages/request-header';
import { MAX_SYNC_ELEMENTS } from '@moldau/protocol/incremental';
import { buildApiVersionsResponse } from '../api/api-versions.ts';
import type { AnyApi, ClientConnection, BrokerContext } from '../api/context.ts';
import { type ApiMetrics, ErrorCountingWriter } from '../instrumentation/metrics/request-metrics.ts';
import { BROKER_PRINCIPAL } from '../security/acls/access-control.ts';
import { FencedError } from '../security/fence.ts';
import { LENGTH_SIZE } from './frame-reader.ts';
import { LargeRequestLimiter } from './large-request-limiter.ts';
import type { EncodedResponse, ReceivedFrame } from './request-pipeline.ts';
import { type RequestChannel, RunningRequest } from './running-request.ts';

/** The maximum total number of array elements in one request. A request with more closes its connection. */
const MAX_ARRAY_ELEMENTS = 500_000;

/** A decoded request that has not been handled yet. */
export interface InterceptedRequest {
  /** The ID of the broker that received the request. */
  readonly brokerId: number;
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly clientId: string;
  /** True if the request comes from a broker in the same process. */
  readonly fromBroker: boolean;
  /** The decoded request body. */
  readonly message: unknown;
}

/**
 * A test hook between the dispatcher and the handlers. It may return its own response (or undefined for no
 * response), delay the response, or throw to close the connection. Production brokers have no interceptor.
 *
 * Returns the response or a promise of it. Must call `handle` synchronously or not at all, because a
 * connection's requests must be handled in order.
 */
export type RequestInterceptor = (request: InterceptedRequest, handle: () => unknown) => unknown;

/** The API key, version and correlation ID, which are the same in all header versions. */
const FIXED_HEADER_SIZE = 8;
/** A request up to this size is decoded even if the time slice is used up. */
const MAX_UNSCHEDULED_BYTES = 8 * 1024;
/** A client that has been redirected would otherwise keep asking this node for metadata. */
const REDIRECTED_CONNECTION_MS = 1000;

type Respond = (encoded: EncodedResponse | undefined) => void;
export type Fail = (error: Error) => void;

export class Dispatcher {
  readonly #broker: BrokerContext;
  readonly #apis: ReadonlyMap<number, AnyApi>;
  readonly #largeRequests: LargeRequestLimiter;
  readonly #interceptor: RequestInterceptor | undefined;

  /**
   * @param largeRequests limits how many decoded large requests are in memory. All brokers of the process
   *   share it.
   */
  constructor(
    broker: BrokerContext,
    apis: ReadonlyMap<number, AnyApi>,
    largeRequests = new LargeRequestLimiter(),
    interceptor?: RequestInterceptor,
  ) {
    this.#broker = broker;
    this.#apis = apis;
    this.#largeRequests = largeRequests;
    this.#interceptor = interceptor;
  }

  /**
   * The connections for which a large request is being decoded. Later requests on such a connection wait,
   * because requests must start in order.
   */
  readonly #decoding = new WeakMap<ClientConnection, Promise<void>>();

  /**
   * Handles a request, and then calls either `respond` or `fail`, exactly once.
   * @param respond receives the response, or undefined if the client expects none
   * @param fail closes the connection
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
      handled =
        this.#awaitTurn(received, connection)?.then(() => this.#decodeAndHandle(received, channel)) ??
        this.#decodeAndHandle(received, channel);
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

  /**
   * Returns a promise if the request must wait for a time slice. A request below MAX_SYNC_ELEMENTS is decoded
   * in one step, but many connections can each deliver one in the same event loop iteration. The size of a
   * Produce request says nothing about this cost, because its records are not decoded.
   */
  #awaitTurn({ frame }: ReceivedFrame, connection: ClientConnection): Promise<void> | undefined {
    if (frame.length <= MAX_UNSCHEDULED_BYTES || frame.readInt16BE(0) === ApiKey.Produce) return undefined;
    return this.#broker.scheduler.yieldIfNeeded(connection);
  }

  #finish(handled: HandledRequest, channel: RequestChannel, respond: Respond, fail: Fail): void {
    const { api, running, result, metrics, receivedMs, isRefused = false } = handled;
    const muteThrottled = (): void => {
      if (running !== undefined && running.throttleMs > 0) channel.mute(running.throttleMs);
    };
    // If the request is already throttled, mute now so that the requests queued after it do not start.
    muteThrottled();
    const complete = (encoded: EncodedResponse | undefined): void => {
      // The response is sent immediately. Throttling delays the client's next request (KIP-219).
      muteThrottled();
      running?.releasePermit();
      metrics.recordCompletion(this.#broker.clock.monotonic() - receivedMs, running?.throttleMs ?? 0);
      respond(encoded);
    };
    const failed = (error: Error): void => {
      running?.releasePermit();
      fail(error);
    };
    const finish = (response: unknown): void => {
      if (running !== undefined && !isRefused && !this.#broker.fence.mayRespond(api.request.apiKey, running))
        return failed(new FencedError());
      let encoded: EncodedResponse | undefined;
      try {
        encoded = response === undefined ? undefined : encodeResponse(handled, response);
      } catch (error) {
        if (error instanceof TooManyElements)
          encodeLargeResponse(handled, response, this.#broker, channel.connection).then(complete, failed);
        else failed(error as Error);
        return;
      }
      complete(encoded);
    };
    if (result instanceof Promise) result.then(finish, failed);
    else finish(result);
  }

  #decodeAndHandle(
    received: ReceivedFrame,
    channel: RequestChannel,
  ): HandledRequest | Promise<HandledRequest> {
    const { frame } = received;
    if (frame.length < FIXED_HEADER_SIZE)
      throw new InvalidRequestError(`request of ${frame.length} bytes is shorter than its header`);
    const key = frame.readInt16BE(0);
    const version = frame.readInt16BE(2);
    const correlationId = frame.readInt32BE(4);
    const api = this.#apis.get(key);
    if (api === undefined) throw new InvalidRequestError(`unsupported API key ${key}`);
    if (version < api.request.lowestVersion || version > api.request.highestVersion) {
      if (key === ApiKey.ApiVersions) return this.#handleUnsupportedApiVersions(api, correlationId);
      throw new InvalidRequestError(
        `${api.request.name} has unsupported version ${version} (supported: ` +
          `${api.request.lowestVersion} to ${api.request.highestVersion})`,
      );
    }
    const { quotas, clock, requestMetrics } = this.#broker;
    const receivedMs = clock.monotonic();
    const metrics = requestMetrics.api(key);
    metrics.recordRequest(version, LENGTH_SIZE + frame.length);
    // Client quotas do not apply to brokers.
    const startedMs = quotas.active && channel.principal !== BROKER_PRINCIPAL ? receivedMs : undefined;
    const reader = createRequestReader(frame, MAX_SYNC_ELEMENTS);
    try {
      const { clientId } = requestHeader.decode(reader, requestHeaderVersion(key, version));
      const request = api.request.decode(reader, version);
      return this.#handle(
        { api, version, correlationId, clientId, startedMs, metrics, receivedMs },
        request,
        received,
        channel,
      );
    } catch (error) {
      if (error instanceof TooManyElements)
        return this.#decodeAndHandleLarge(
          { api, version, correlationId, clientId: null, startedMs, metrics, receivedMs },
          received,
          channel,
        );
      throw wrapDecodeError(error, api, version);
    }
  }

  async #decodeAndHandleLarge(
    header: ParsedHeader,
    received: ReceivedFrame,
    channel: RequestChannel,
  ): Promise<HandledRequest> {
    const { api, version, startedMs } = header;
    const { frame } = received;
    let closed = false;
    const unsubscribe = channel.onClosed(() => (closed = true));
    const decode = async (maxElements: number) => {
      if (closed) throw new InvalidRequestError('connection closed before the request was decoded');
      const reader = createRequestReader(frame, maxElements);
      const { clientId } = requestHeader.decode(reader, requestHeaderVersion(api.request.apiKey, version));
      const message = await decodeIncrementally(
        api.request,
        reader,
        version,
        this.#broker,
        channel.connection,
      );
      return { clientId, ...message };
    };
    try {
      // An inter-broker request is made on behalf of a client request that already holds a large-request
      // permit. Waiting for a second permit could deadlock.
      const admitted =
        channel.principal === BROKER_PRINCIPAL
          ? { decoded: await decode(MAX_ARRAY_ELEMENTS), release: undefined }
          : await this.#largeRequests.admit(channel.connection, MAX_ARRAY_ELEMENTS, decode);
      const { clientId, result, workedMs } = admitted.decoded;
      const adjustedStartMs = startedMs === undefined ? undefined : this.#broker.clock.monotonic() - workedMs;
      try {
        return this.#handle(
          { ...header, clientId, startedMs: adjustedStartMs },
          result,
          received,
          channel,
          admitted.release,
        );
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

  #handle(
    header: ParsedHeader,
    request: unknown,
    received: ReceivedFrame,
    channel: RequestChannel,
    releasePermit?: () => void,
  ): HandledRequest {
    const { api, version, correlationId, startedMs, metrics, receivedMs } = header;
    const { quotas, clock, fence } = this.#broker;
    const clientId = header.clientId ?? '';
    channel.connection.clientId = clientId;
    const activeQuotas = startedMs === undefined ? undefined : quotas;
    const running = new RunningRequest(
      received,
      channel,
      { apiVersion: version, clientId },
      clock,
      activeQuotas,
    );
    running.permit = releasePermit;
    const admission = fence.admit(api.request.apiKey, running);
    if (admission === 'refuse') {
      const result = fence.refuse(api.request.apiKey, request).then((response) => {
        if (fence.hasMoved) this.#closeRedirected(channel);
        return response;
      });
      return { api, version, correlationId, running, result, metrics, receivedMs, isRefused: true };
    }
    if (admission === 'redirect') this.#closeRedirected(channel);
    running.startWork(startedMs);
    const result =
      this.#interceptor === undefined
        ? api.handle(this.#broker, running, request)
        : this.#interceptor(
            {
              brokerId: this.#broker.brokerId,
              apiKey: api.request.apiKey,
              apiVersion: version,
              clientId,
              fromBroker: channel.principal === BROKER_PRINCIPAL,
              message: request,
            },
            () => api.handle(this.#broker, running, request),
          );
    running.pauseWork();
    if (result instanceof Promise) fence.track(api.request.apiKey, result);
    return { api, version, correlationId, running, result, metrics, receivedMs };
  }

  #closeRedirected(channel: RequestChannel): void {
    this.#broker.clock.setTimer(REDIRECTED_CONNECTION_MS, () => channel.stop());
  }

  #handleUnsupportedApiVersions(api: AnyApi, correlationId: number): HandledRequest {
    const kafkaApis = this.#apis.values().filter(({ request }) => !isExtensionApi(request.apiKey));
    const result = buildApiVersionsResponse(kafkaApis, ErrorCode.UNSUPPORTED_VERSION);
    return {
      api: { ...api, response: apiVersionsResponse },
      version: 0,
      correlationId,
      running: undefined,
      result,
      metrics: this.#broker.requestMetrics.api(ApiKey.ApiVersions),
      receivedMs: this.#broker.clock.monotonic(),
    };
  }
}

const createRequestReader = (frame: Buffer, maxElements: number): Reader =>
  new Reader(frame, 0, frame.length, maxElements, REQUEST_STRING_LIMITS);

interface TimedResult<Result> {
  readonly result: Result;
  /** The processing time, excluding time spent yielding to other tasks. */
  readonly workedMs: number;
}

/**
 * Decodes the request at the reader's position.
 *
 * @throws DecodeError
 */
async function decodeIncrementally(
  codec: Codec<unknown>,
  reader: Reader,
  version: number,
  broker: BrokerContext,
  owner: object,
): Promise<TimedResult<unknown>> {
  const incremental = await INCREMENTAL_CODECS[codec.apiKey]?.();
  // An API without arrays has no incremental codec, so use its normal codec.
  if (incremental?.readRequest === undefined) return { result: codec.decode(reader, version), workedMs: 0 };
  try {
    return await runTimeSliced(incremental.readRequest(reader, version), broker, owner);
  } catch (error) {
    throw withMessageName(error, codec.name, version);
  }
}

/**
 * Appends the response to the writer and returns the processing time in ms.
 *
 * @throws EncodeError
 */
async function encodeIncrementally(
  codec: Codec<unknown>,
  writer: Writer,
  message: unknown,
  version: number,
  broker: BrokerContext,
  owner: object,
): Promise<number> {
  const incremental = await INCREMENTAL_CODECS[codec.apiKey]?.();
  if (incremental?.writeResponse === undefined) {
    codec.encode(writer, message, version);
    return 0;
  }
  try {
    const steps = incremental.writeResponse(writer, message as never, version);
    return (await runTimeSliced(steps, broker, owner)).workedMs;
  } catch (error) {
    throw withMessageName(error, codec.name, version);
  }
}

async function runTimeSliced<Result>(
  steps: Generator<undefined, Result>,
  { scheduler, clock }: BrokerContext,
  owner: object,
): Promise<TimedResult<Result>> {
  let workedMs = 0;
  let sinceMs = clock.monotonic();
  for (;;) {
    const step = steps.next();
    if (step.done === true) return { result: step.value, workedMs: workedMs + clock.monotonic() - sinceMs };
    const yielded = scheduler.yieldIfNeeded(owner);
    if (yielded === undefined) continue;
    workedMs += clock.monotonic() - sinceMs;
    await yielded;
    sinceMs = clock.monotonic();
  }
}

/** The client sent an invalid request. The connection must be closed. */
export class InvalidRequestError extends Error {
  override readonly name = 'InvalidRequestError';
}

/** The header of a request whose API and version are supported. */
interface ParsedHeader {
  readonly api: AnyApi;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  readonly metrics: ApiMetrics;
  /** The monotonic time at which the dispatcher received the request. */
  readonly receivedMs: number;
  /** When processing began, for the request quota. Undefined if no quota applies. */
  readonly startedMs: number | undefined;
}

interface HandledRequest extends Omit<ParsedHeader, 'clientId' | 'startedMs'> {
  /**
   * The request's context, or undefined for an ApiVersions request with an unsupported version, which is not
   * decoded.
   */
  readonly running: RunningRequest | undefined;
  readonly result: unknown;
  /** True if the fence has refused the request, so that the result is an error and acknowledges nothing. */
  readonly isRefused?: boolean;
}

function wrapDecodeError(error: unknown, { request }: AnyApi, version: number): unknown {
  return error instanceof DecodeError
    ? new InvalidRequestError(`${request.name} version ${version} is malformed: ${error.message}`, {
        cause: error,
      })
    : error;
}

function encodeResponse(
  { api, version, correlationId, running, metrics }: HandledRequest,
  response: unknown,
): EncodedResponse {
  running?.startWork();
  running?.applyRequestQuota();
  if (running !== undefined && running.throttleMs > 0)
    (response as { throttleTimeMs?: number }).throttleTimeMs = running.throttleMs;
  const writer = createResponseWriter(api, version, correlationId, MAX_SYNC_ELEMENTS);
  api.response.encode(writer, response, version);
  return finishResponse(writer, running, metrics);
}

/** Encodes a large response incrementally. */
async function encodeLargeResponse(
  { api, version, correlationId, running, metrics }: HandledRequest,
  response: unknown,
  broker: BrokerContext,
  owner: object,
): Promise<EncodedResponse> {
  const writer = createResponseWriter(api, version, correlationId, Infinity);
  const workedMs = await encodeIncrementally(api.response, writer, response, version, broker, owner);
  running?.startWork(broker.clock.monotonic() - workedMs);
  return finishResponse(writer, running, metrics);
}

/** Creates a writer that already contains the length placeholder and the response header. */
function createResponseWriter(
  api: AnyApi,
  version: number,
  correlationId: number,
  maxElements: number,
): ErrorCountingWriter {
  const writer = new ErrorCountingWriter(undefined, maxElements);
  writer.int32(0, 'length');
  writer.int32(correlationId, 'correlationId');
  if (responseHeaderVersion(api.request.apiKey, version) >= 1) writer.unknownTags(undefined);
  return writer;
}

function finishResponse(
  writer: ErrorCountingWriter,
  running: RunningRequest | undefined,
  metrics: ApiMetrics,
): EncodedResponse {
  metrics.recordResponse(writer);
  writer.patchInt32(0, writer.length - LENGTH_SIZE);
  const chunks = writer.finish();
  running?.finishWork();
  const sentCallbacks = running?.sentCallbacks ?? [];
  return {
    chunks,
    onSent: sentCallbacks.length === 0 ? undefined : () => sentCallbacks.forEach((callback) => callback()),
  };
}
