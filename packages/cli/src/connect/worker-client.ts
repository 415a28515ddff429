// A small client for the Kafka Connect REST API. It works with Moldau workers and Kafka Connect workers.

import { type Command, Option } from 'commander';
import { localCommand } from '../command/client-command.ts';
import { CommandFailure, notFound } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';

export interface WorkerOptions {
  readonly worker: string;
}

const TIMEOUT_MS = 90_000;

export class WorkerClient {
  readonly #url: string;
  readonly #credentials: string | undefined;
  readonly #signal: AbortSignal;

  constructor({ worker }: WorkerOptions, signal: AbortSignal) {
    const [, scheme = 'http://', credentials, address = ''] = /^(\w+:\/\/)?(?:([^/@]*)@)?(.*?)\/*$/.exec(
      worker,
    )!;
    this.#url = scheme + address;
    this.#credentials = credentials === undefined ? undefined : decodeURIComponent(credentials);
    this.#signal = signal;
  }

  /**
   * Sends a request to /connectors/NAME followed by `path`.
   * @throws CommandFailure
   */
  callConnector(method: string, name: string, path = '', body?: unknown): Promise<unknown> {
    return this.call(method, `/connectors/${encodeURIComponent(name)}${path}`, body);
  }

  /**
   * Sends a request and returns the parsed JSON response, or undefined if the response is empty.
   * @throws CommandFailure if the worker is unreachable or responds with an error
   */
  async call(method: string, path: string, body?: unknown): Promise<unknown> {
    let response: Response;
    try {
      response = await fetch(`${this.#url}${path}`, {
        method,
        headers: {
          ...(body === undefined ? {} : { 'content-type': 'application/json' }),
          ...(this.#credentials === undefined
            ? {}
            : { authorization: `Basic ${Buffer.from(this.#credentials).toString('base64')}` }),
        },
        ...(body === undefined ? {} : { body: JSON.stringify(body) }),
        signal: AbortSignal.any([this.#signal, AbortSignal.timeout(TIMEOUT_MS)]),
      });
    } catch {
      this.#signal.throwIfAborted();
      throw new CommandFailure(
        EXIT.unreachable,
        `Cannot reach a worker at ${this.#url}.`,
        'Start one with "moldau connect serve", or pass its URL with --worker.',
      );
    }
    const text = await response.text();
    if (response.ok) return text === '' ? undefined : JSON.parse(text);
    const message = parseErrorMessage(text) ?? `${this.#url} responded with HTTP status ${response.status}`;
    throw response.status === 404 ? notFound(message) : new CommandFailure(EXIT.failed, message);
  }
}

/** Adds a subcommand with the --worker option. */
export function workerCommand(parent: Command, nameAndArguments: string): Command {
  return localCommand(parent, nameAndArguments).addOption(
    new Option(
      '-w, --worker <url>',
      'worker URL, with credentials if needed: https://user:password@host:port',
    )
      .env('MOLDAU_CONNECT_WORKER')
      .default('http://127.0.0.1:8083'),
  );
}

function parseErrorMessage(text: string): string | undefined {
  try {
    return (JSON.parse(text) as { message?: string }).message;
  } catch {
    return undefined;
  }
}
