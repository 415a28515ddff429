// A console on an in-process broker, for tests of the HTTP API. Requests bypass the HTTP listener.
import assert from 'node:assert/strict';
import { connect, type Kafka } from '@moldau/client';
import { startBroker, type StartBrokerOptions, type TestBroker } from '@moldau/testing';
import { type ConsoleOptions, createConsole } from '../src/console.ts';

export interface TestResponse<Body> {
  readonly status: number;
  readonly body: Body;
}

export interface TestConsole extends AsyncDisposable {
  readonly broker: TestBroker;
  /** A separate client with full access, to arrange and to verify. */
  readonly kafka: Kafka;
  /** Sends a request with any path and headers. */
  fetch(path: string, init?: RequestInit): Promise<Response>;
  /** Sends an API request, such as `request('POST', '/topics', { name: 'orders' })`. */
  request<Body = { code: string; message: string }>(
    method: string,
    path: string,
    body?: unknown,
  ): Promise<TestResponse<Body>>;
}

/** Starts the broker and the console. Disposal fails if the console has reported an unexpected error. */
export async function startTestConsole(
  brokerOptions: StartBrokerOptions = {},
  consoleOptions: Partial<ConsoleOptions> = {},
): Promise<TestConsole> {
  const broker = await startBroker(brokerOptions);
  const kafka = connect(broker.connection);
  const errors: unknown[] = [];
  const running = createConsole({
    connection: broker.connection,
    version: 'test',
    onError: (error) => errors.push(error),
    ...consoleOptions,
  });
  const fetch = async (path: string, init?: RequestInit): Promise<Response> =>
    running.app.request(path, init);
  return {
    broker,
    kafka,
    fetch,
    async request(method: string, path: string, body?: unknown) {
      const json = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
      const response = await fetch(`/api/v1${path}`, { method, ...(body === undefined ? {} : json) });
      return { status: response.status, body: (await response.json()) as never };
    },
    async [Symbol.asyncDispose]() {
      await running.close();
      await kafka.close();
      await broker[Symbol.asyncDispose]();
      assert.deepEqual(errors, []);
    },
  };
}
