// A console on an in-process broker, for tests of the HTTP API. Requests bypass the HTTP listener.
import assert from 'node:assert/strict';
import { connect, type Kafka } from '@moldau/client';
import { startBroker, type StartBrokerOptions, type TestBroker } from '@moldau/testing';
import { type ConsoleOptions, createConsole, type RunningConsole } from '../src/console.ts';

interface TestResponse<Body> {
  readonly status: number;
  readonly body: Body;
}

/** An HTTP client that sends the same headers with every request. */
export interface TestCaller {
  /** Sends a request with any path and headers. */
  fetch(path: string, init?: RequestInit): Promise<Response>;
  /** Sends an API request, such as `request('POST', '/topics', { name: 'orders' })`. */
  request<Body = { code: string; message: string }>(
    method: string,
    path: string,
    body?: unknown,
  ): Promise<TestResponse<Body>>;
}

/** With `secure: true`, its own requests are sent as the super user. */
export interface TestConsole extends TestCaller, AsyncDisposable {
  readonly broker: TestBroker;
  /** A separate client with full access, to arrange and to verify. */
  readonly kafka: Kafka;
  /** Creates a user without ACLs, whose password is `NAME-password`. Needs `secure: true`. */
  createUser(name: string): Promise<TestCaller>;
  /** Returns a caller that sends only these headers. */
  withHeaders(headers: Readonly<Record<string, string>>): TestCaller;
}

export const basicAuthorization = (user: string, password: string): { authorization: string } => ({
  authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`,
});

/** Starts the broker and the console. Disposal fails if the console has reported an unexpected error. */
export async function startTestConsole(
  brokerOptions: StartBrokerOptions = {},
  consoleOptions: Partial<ConsoleOptions> = {},
): Promise<TestConsole> {
  const broker = await startBroker(brokerOptions);
  const kafka = connect(broker.connection);
  const { sasl, ...connection } = broker.connection;
  const errors: unknown[] = [];
  const running = createConsole({
    connection,
    login: sasl && { mechanisms: [sasl.mechanism], failureDelayMs: 0 },
    schemaRegistry: { url: broker.schemaRegistryUrl, isBuiltIn: true, tls: connection.tls },
    version: 'test',
    onError: (error) => errors.push(error),
    ...consoleOptions,
  });
  return {
    broker,
    kafka,
    ...createCaller(running, sasl === undefined ? {} : basicAuthorization(sasl.username, sasl.password)),
    withHeaders: (headers) => createCaller(running, headers),
    async createUser(user) {
      const password = `${user}-password`;
      await kafka.admin.users.set({ user, password, mechanism: 'SCRAM-SHA-256' });
      return createCaller(running, basicAuthorization(user, password));
    },
    async [Symbol.asyncDispose]() {
      await running.close();
      await kafka.close();
      await broker[Symbol.asyncDispose]();
      assert.deepEqual(errors, []);
    },
  };
}

function createCaller({ app }: RunningConsole, defaults: Readonly<Record<string, string>>): TestCaller {
  const fetch = async (path: string, init?: RequestInit): Promise<Response> =>
    app.request(path, {
      ...init,
      headers: { ...defaults, ...Object.fromEntries(new Headers(init?.headers)) },
    });
  return {
    fetch,
    async request(method: string, path: string, body?: unknown) {
      const json = { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
      const response = await fetch(`/api/v1${path}`, { method, ...(body === undefined ? {} : json) });
      return { status: response.status, body: (await response.json()) as never };
    },
  };
}
