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
import { AT_ONCE_ELEMENTS } from '@moldau/protocol/in-steps.ts';
import { requestHeader } from '@moldau/protocol/generated/request-header.ts';
import { apiVersionsAnswer } from '../handlers/api-versions.ts';
import type { AnyApi, ClientConnection, Services } from '../handlers/services.ts';
import type { Answered, Received } from './request-pipeline.ts';
import { BROKER_PRINCIPAL } from '../security/acls/access.ts';
import type { RequestInterceptor } from './request-interceptor.ts';
import { readInSteps, writeInSteps } from './long-messages.ts';
import { LongRequests } from './long-requests.ts';
import { RunningRequest } from './running-request.ts';

const LENGTH_SIZE = 4;
/** The API key, version and correlation ID, which are the same in all header versions. */
const FIXED_HEADER_SIZE = 8;

/** The client sent an invalid request. The connection must be closed. */
export class BadRequest extends Error {
  override readonly name = 'BadRequest';
}

/** The connection that a request arrived on, as the dispatcher sees it. */
export interface Peer {
  readonly clientHost: string;
  readonly connection: ClientConnection;
  /** The user name, or `ANONYMOUS` if the client has not authenticated. */
  readonly principal: string;
  /** Stops reading and starting requests for `ms`. Responses are still sent. */
  mute(ms: number): void;
  /** See RequestContext. With `force`, it never waits and may exceed the pool's limit. */
  answerRoom(wanted: number, atOnce: boolean): number | Promise<number>;
  onClosed(callback: () => void): () => void;
}

type Answer = (answered: Answered | undefined) => void;
export type Fail = (error: Error) => void;

export class Dispatcher {
  readonly #services: Services;
  readonly #apis: ReadonlyMap<number, AnyApi>;
  readonly #long: LongRequests;
  readonly #interceptor: RequestInterceptor | undefined;

  /** @param largeRequests shared by all brokers of the process */
  constructor(
    services: Services,
    apis: ReadonlyMap<number, AnyApi>,
    long = new LongRequests(),
    interceptor?: RequestInterceptor,
  ) {
    this.#services = services;
    this.#apis = apis;
    this.#long = long;
    this.#interceptor = interceptor;
  }

  /**
   * Connections that are decoding a large request. Later requests wait, because requests must start in order.
   */
  readonly #reading = new WeakMap<ClientConnection, Promise<void>>();

  /**
   * Handles a request. Calls exactly one of `respond` (with undefined if no response is expected) and `fail`
   * (which closes the connection), exactly once.
   */
  dispatch(received: Received, peer: Peer, answer: Answer, fail: Fail): void {
    const { connection } = peer;
    const before = this.#reading.get(connection);
    if (before !== undefined) {
      void before.then(() => this.dispatch(received, peer, answer, fail));
      return;
    }
    let handled: Handled | Promise<Handled>;
    try {
      handled = this.#begin(received, peer);
    } catch (error) {
      fail(error as Error);
      return;
    }
    if (!(handled instanceof Promise)) {
      this.#finish(handled, peer, answer, fail);
      return;
    }
    const reading = handled
      .then((read) => this.#finish(read, peer, answer, fail), fail)
      .then(() => void this.#reading.delete(connection));
    this.#reading.set(connection, reading);
  }

  #finish(handled: Handled, peer: Peer, answer: Answer, fail: Fail): void {
    const { running, result } = handled;
    const muteThrottled = (): void => {
      if (running !== undefined && running.throttleMs > 0) peer.mute(running.throttleMs);
    };
    // If the request is already throttled, mute now so that the requests queued after it do not start.
    muteThrottled();
    const leave = (answered: Answered | undefined): void => {
      // The response is sent immediately. Throttling delays the client's next request (KIP-219).
      muteThrottled();
      running?.leavePlace();
      answer(answered);
    };
    const failed = (error: Error): void => {
      running?.leavePlace();
      fail(error);
    };
    const finish = (response: unknown): void => {
      let answered: Answered | undefined;
      try {
        answered = response === undefined ? undefined : answerTo(handled, response);
      } catch (error) {
        if (error instanceof TooManyElements)
          longAnswerTo(handled, response, this.#services, peer.connection).then(leave, failed);
        else failed(error as Error);
        return;
      }
      leave(answered);
    };
    if (result instanceof Promise) result.then(finish, failed);
    else finish(result);
  }

  #begin(received: Received, peer: Peer): Handled | Promise<Handled> {
    const { frame } = received;
    if (frame.length < FIXED_HEADER_SIZE)
      throw new BadRequest(`request of ${frame.length} bytes is shorter than its header`);
    const key = frame.readInt16BE(0);
    const version = frame.readInt16BE(2);
    const correlationId = frame.readInt32BE(4);
    const api = this.#apis.get(key);
    if (api === undefined)
      throw new BadRequest(`unsupported API key ${key}`);
    if (version < api.request.lowestVersion || version > api.request.highestVersion) {
      if (key === ApiKey.ApiVersions) return this.#unknownApiVersions(api, correlationId);
      throw new BadRequest(
        `${api.request.name} has unsupported version ${version} (supported: ` + `${api.request.lowestVersion} to ${api.request.highestVersion})`,
      );
    }
    const { quotas, clock } = this.#services;
    // Client quotas do not apply to brokers.
    const startedMs = quotas.active && peer.principal !== BROKER_PRINCIPAL ? clock.monotonic() : undefined;
    const { maxArrayLength } = this.#services.settings;
    const reader = new Reader(frame, 0, frame.length, Math.min(maxArrayLength, AT_ONCE_ELEMENTS));
    try {
      const { clientId } = requestHeader.decode(reader, requestHeaderVersion(key, version));
      const request = api.request.decode(reader, version);
      return this.#handle({ api, version, correlationId, clientId, startedMs }, request, received, peer);
    } catch (error) {
      if (error instanceof TooManyElements && maxArrayLength > AT_ONCE_ELEMENTS)
        return this.#beginLong({ api, version, correlationId, clientId: null, startedMs }, received, peer);
      throw asBadRequest(error, api, version);
    }
  }

  async #beginLong(begun: Begun, received: Received, peer: Peer): Promise<Handled> {
    const { api, version, startedMs } = begun;
    const { frame } = received;
    const { maxArrayLength } = this.#services.settings;
    let gone = false;
    const forget = peer.onClosed(() => (gone = true));
    const read = async (maxElements: number) => {
      if (gone) throw new BadRequest('connection closed before the request was decoded');
      const reader = new Reader(frame, 0, frame.length, maxElements);
      const { clientId } = requestHeader.decode(reader, requestHeaderVersion(api.request.apiKey, version));
      const message = await readInSteps(api.request, reader, version, this.#services, peer.connection);
      return { clientId, ...message };
    };
    try {
      // An inter-broker request is made on behalf of a client request that already holds a permit. Waiting
      // for another could deadlock.
      const long =
        peer.principal === BROKER_PRINCIPAL
          ? { read: await read(maxArrayLength), leave: undefined }
          : await this.#long.begin(peer.connection, maxArrayLength, read);
      const { clientId, result, workedMs } = long.read;
      const worked = startedMs === undefined ? undefined : this.#services.clock.monotonic() - workedMs;
      try {
        return this.#handle({ ...begun, clientId, startedMs: worked }, result, received, peer, long.leave);
      } catch (error) {
        long.leave?.();
        throw error;
      }
    } catch (error) {
      throw asBadRequest(error, api, version);
    } finally {
      forget();
    }
  }

  #handle(begun: Begun, request: unknown, received: Received, peer: Peer, leavePlace?: () => void): Handled {
    const { api, version, correlationId, startedMs } = begun;
    const { quotas, clock } = this.#services;
    const clientId = begun.clientId ?? '';
    const measured = startedMs === undefined ? undefined : quotas;
    const running = new RunningRequest(received, peer, { apiVersion: version, clientId }, clock, measured);
    running.place = leavePlace;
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
              fromBroker: peer.principal === BROKER_PRINCIPAL,
              message: request,
            },
            () => api.handle(this.#services, running, request),
          );
    running.pauseWork();
    return { api, version, correlationId, running, result };
  }

  #unknownApiVersions(api: AnyApi, correlationId: number): Handled {
    const result = apiVersionsAnswer(this.#apis.values(), ErrorCode.UNSUPPORTED_VERSION);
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
interface Begun {
  readonly api: AnyApi;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  /** When processing began. Undefined if request time is not measured. */
  readonly startedMs: number | undefined;
}

interface Handled {
  readonly api: AnyApi;
  readonly version: number;
  readonly correlationId: number;
  /** Undefined if the request could not be decoded. */
  readonly running: RunningRequest | undefined;
  readonly result: unknown;
}

function asBadRequest(error: unknown, { request }: AnyApi, version: number): unknown {
  return error instanceof DecodeError
    ? new BadRequest(`${request.name} version ${version} is malformed: ${error.message}`, { cause: error })
    : error;
}

function answerTo({ api, version, correlationId, running }: Handled, response: unknown): Answered {
  running?.startWork();
  running?.throttleForWork();
  if (running !== undefined && running.throttleMs > 0)
    (response as { throttleTimeMs?: number }).throttleTimeMs = running.throttleMs;
  const writer = answerWriter(api, version, correlationId, AT_ONCE_ELEMENTS);
  api.response.encode(writer, response, version);
  return finished(writer, running);
}

/** Encodes a large response incrementally. */
async function longAnswerTo(
  { api, version, correlationId, running }: Handled,
  response: unknown,
  services: Services,
  owner: object,
): Promise<Answered> {
  const writer = answerWriter(api, version, correlationId, Infinity);
  const workedMs = await writeInSteps(api.response, writer, response, version, services, owner);
  running?.startWork(services.clock.monotonic() - workedMs);
  return finished(writer, running);
}

/** Creates a writer that already contains the length placeholder and the response header. */
function answerWriter(api: AnyApi, version: number, correlationId: number, maxElements: number): Writer {
  const writer = new Writer(undefined, maxElements);
  writer.int32(0, 'length');
  writer.int32(correlationId, 'correlationId');
  if (responseHeaderVersion(api.request.apiKey, version) >= 1) writer.unknownTags(undefined);
  return writer;
}

function finished(writer: Writer, running: RunningRequest | undefined): Answered {
  writer.patchInt32(0, writer.length - LENGTH_SIZE);
  const chunks = writer.finish();
  running?.finishWork();
  const sent = running?.sent ?? [];
  return { chunks, sent: sent.length === 0 ? undefined : () => sent.forEach((callback) => callback()) };
}
