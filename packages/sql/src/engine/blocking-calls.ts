// Lets a worker thread call the asynchronous methods of an object in the main thread, and wait for them.

import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { QueryError, type QueryErrorCode } from '../query-error.ts';

export interface BlockingPort {
  readonly port: MessagePort;
  /** Shared. It is 1 if the port has the answer to the last call. */
  readonly answered: Int32Array;
}

export type Blocking<T> = {
  readonly [K in keyof T]: T[K] extends (...args: infer A) => infer R ? (...args: A) => Awaited<R> : never;
};

type Answer = { readonly value: unknown } | Failure;

interface Failure {
  readonly code: QueryErrorCode;
  readonly message: string;
}

export function createBlockingProxy<T>({ port, answered }: BlockingPort): Blocking<T> {
  function call(method: string | symbol, ...args: unknown[]): unknown {
    Atomics.store(answered, 0, 0);
    port.postMessage({ method, args });
    // The notification of the previous answer can arrive late.
    while (Atomics.load(answered, 0) === 0) Atomics.wait(answered, 0, 0);
    const answer = receiveMessageOnPort(port)?.message as Answer;
    if ('value' in answer) return answer.value;
    throw new QueryError(answer.code, answer.message);
  }
  return new Proxy({} as Blocking<T>, { get: (_, method) => call.bind(undefined, method) });
}

export function answerCalls({ port, answered }: BlockingPort, target: object): void {
  async function answer(method: string, args: unknown[]): Promise<void> {
    try {
      const call = Reflect.get(target, method) as (...args: unknown[]) => unknown;
      port.postMessage({ value: await call.apply(target, args) });
    } catch (error) {
      port.postMessage(toFailure(error));
    }
    Atomics.store(answered, 0, 1);
    Atomics.notify(answered, 0);
  }
  port.on('message', ({ method, args }: { method: string; args: unknown[] }) => void answer(method, args));
}

/** Returns the parts of an error that cross a thread boundary. */
export function toFailure(error: unknown): Failure {
  if (error instanceof QueryError) return { code: error.code, message: error.message };
  return { code: 'ENGINE_FAILED', message: `The SQL engine failed: ${String(error)}` };
}
