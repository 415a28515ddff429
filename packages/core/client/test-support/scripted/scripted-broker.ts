// A scriptable broker on the simulated network. It decodes requests with the real codecs, and the test
// decides what it responds and when.
//
//   const broker = new ScriptedBroker(simulation, { host: 'a', port: 9 });
//   broker.on(METADATA, (request, version) => newMetadataResponse({ ... }));   // undefined: respond later or
//   never

import assert from 'node:assert/strict';

import {
  ApiKey,
  Reader,
  requestHeaderVersion,
  responseHeaderVersion,
  Writer,
  type Codec,
} from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersion,
  newApiVersionsResponse,
  type ApiVersionsRequest,
  type ApiVersionsResponse,
} from '@moldau/protocol/messages/api-versions';
import { requestHeader } from '@moldau/protocol/messages/request-header';
import type { Address, Connection, ConnectionHandler, Listener } from '@moldau/runtime';
import { SimulatedNetwork, SimulatedScheduler } from '@moldau/runtime/simulated';

import { FrameReader } from '../../src/connection/framing.ts';

export interface Api<Request, Response> {
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
}

/** A received request, for assertions. */
export interface ReceivedRequest {
  readonly api: string;
  readonly version: number;
  readonly connection: Connection;
  readonly message: unknown;
}

/** Sends a delayed response, optionally in another version. */
export type Reply<Response> = (response: Response, version?: number) => void;

interface Script {
  readonly api: Api<unknown, unknown>;
  readonly handler: (
    message: unknown,
    version: number,
    reply: Reply<unknown>,
    connection: Connection,
  ) => unknown;
}

export interface Simulation {
  readonly scheduler: SimulatedScheduler;
  readonly network: SimulatedNetwork;
  sleep(ms: number): Promise<void>;
}

export class ScriptedBroker {
  readonly address: Address;
  readonly received: ReceivedRequest[] = [];
  /** The open connections. */
  readonly connections = new Set<Connection>();
  /** Total number of accepted connections. */
  accepted = 0;
  readonly #network: SimulatedNetwork;
  readonly #scripts = new Map<number, Script>();
  #listener: Listener | undefined;

  constructor(simulation: Simulation, address: Address) {
    this.address = address;
    this.#network = simulation.network;
    this.on<ApiVersionsRequest, ApiVersionsResponse>(
      { request: apiVersionsRequest, response: apiVersionsResponse },
      () => this.apiVersions(),
    );
  }

  /** Sets the handler for an API. */
  on<Request, Response>(
    api: Api<Request, Response>,
    handler: (
      message: Request,
      version: number,
      reply: Reply<Response>,
      connection: Connection,
    ) => Response | undefined,
  ): this {
    this.#scripts.set(api.request.apiKey, { api, handler } as unknown as Script);
    return this;
  }

  /** Builds an ApiVersions response for all APIs that have a handler. */
  apiVersions(highest: Readonly<Record<number, number>> = {}): ApiVersionsResponse {
    return newApiVersionsResponse({
      apiKeys: [...this.#scripts.values()].map(({ api: { request } }) =>
        newApiVersion({
          apiKey: request.apiKey,
          minVersion: request.lowestVersion,
          maxVersion: highest[request.apiKey] ?? request.highestVersion,
        }),
      ),
    });
  }

  async listen(): Promise<this> {
    const { address } = this;
    this.#listener = await this.#network.host(address.host).listen(address, (connection) => {
      this.accepted++;
      this.connections.add(connection);
      return this.#serve(connection);
    });
    return this;
  }

  /** Stops listening and closes all connections. */
  async stop(): Promise<void> {
    await this.#listener?.close();
    for (const connection of this.connections) connection.destroy();
  }

  /** The API names of the received requests, except ApiVersions. */
  get requestedApis(): string[] {
    return this.received.filter(({ api }) => api !== 'ApiVersions').map(({ api }) => api);
  }

  #serve(connection: Connection): ConnectionHandler {
    const frames = new FrameReader(1 << 24, (frame) => this.#request(frame, connection));
    return {
      data: (bytes) => frames.push(bytes),
      drain: () => {},
      closed: () => this.connections.delete(connection),
    };
  }

  #request(frame: Uint8Array, connection: Connection): void {
    const key = Buffer.from(frame).readInt16BE(0);
    const requestedApis = Buffer.from(frame).readInt16BE(2);
    const script = this.#scripts.get(key);
    assert(script !== undefined, `no script for API ${key}`);
    const { request, response } = script.api;
    const reader = new Reader(frame);
    const header = requestHeader.decode(reader, requestHeaderVersion(key, requestedApis));
    const message = request.decode(reader, requestedApis);
    this.received.push({
      api: request.name.replace(/Request$/, ''),
      version: requestedApis,
      connection,
      message,
    });
    const reply: Reply<unknown> = (body, version = requestedApis) => {
      const writer = new Writer();
      writer.int32(0, 'length');
      writer.int32(header.correlationId, 'correlationId');
      if (key !== ApiKey.ApiVersions && responseHeaderVersion(key, version) >= 1)
        writer.unknownTags(undefined);
      response.encode(writer, body, version);
      writer.patchInt32(0, writer.length - 4);
      connection.write([writer.toBytes()]);
    };
    const result = script.handler(message, requestedApis, reply, connection);
    if (result !== undefined) reply(result);
  }
}

function createSimulation(seed: number): Simulation {
  const scheduler = SimulatedScheduler.fromSeed(seed);
  return {
    scheduler,
    network: new SimulatedNetwork({ scheduler }),
    sleep: (ms) =>
      new Promise((resolve) => {
        scheduler.clock.setTimer(ms, resolve);
      }),
  };
}

/** Runs a test once per seed. Each seed changes the network's chunking and timing. */
export async function forEachSeed(
  body: (simulation: Simulation) => Promise<void>,
  seeds: readonly number[] = [1, 2, 3, 4],
): Promise<void> {
  for (const seed of seeds) {
    const simulation = createSimulation(seed);
    await simulation.scheduler.run(body(simulation));
  }
}
