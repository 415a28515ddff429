// Lets a worker thread call the asynchronous methods of an object in the main thread, and wait for them.

import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { QueryError, type QueryErrorCode } from '../query-error.ts';

export interface BlockingPort {
  readonly port: MessagePort;
  /** Shared. It is 1 if the port has the response to the last call. */
  readonly hasResponse: Int32Array;
}

export type Blocking<T> = {
  readonly [K in keyof T]: T[K] extends (...args: infer A) => infer R ? (...args: A) => Awaited<R> : never;
};

type Response = { readonly value: unknown } | Failure;

interface Failure {
  readonly code: QueryErrorCode;
  readonly message: string;
}

export function createBlockingProxy<T>({ port, hasResponse }: BlockingPort): Blocking<T> {
  function call(method: string | symbol, ...args: unknown[]): unknown {
    Atomics.store(hasResponse, 0, 0);
    port.postMessage({ method, args });
    // The notification of the previous response can arrive late.
    while (Atomics.load(hasResponse, 0) === 0) Atomics.wait(hasResponse, 0, 0);
    const response = receiveMessageOnPort(port)?.message as Response;
    if ('value' in response) return response.value;
    throw new QueryError(response.code, response.message);
  }
  return new Proxy({} as Blocking<T>, { get: (_, method) => call.bind(undefined, method) });
}

export function serveCalls({ port, hasResponse }: BlockingPort, target: object): void {
  async function respond(method: string, args: unknown[]): Promise<void> {
    try {
      const call = Reflect.get(target, method) as (...args: unknown[]) => unknown;
      port.postMessage({ value: await call.apply(target, args) });
    } catch (error) {
      port.postMessage(toFailure(error));
    }
    Atomics.store(hasResponse, 0, 1);
    Atomics.notify(hasResponse, 0);
  }
  port.on('message', ({ method, args }: { method: string; args: unknown[] }) => void respond(method, args));
}

/** Returns the parts of an error that cross a thread boundary. */
export function toFailure(error: unknown): Failure {
  if (error instanceof QueryError) return { code: error.code, message: error.message };
  return { code: 'ENGINE_FAILED', message: `The SQL engine failed: ${String(error)}` };
}
