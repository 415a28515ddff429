// `moldau trace`: a proxy between clients and brokers that prints one line per request and response.
//
//   moldau trace --listen localhost:9999 --brokers broker:9092    then point the client at localhost:9999

import { once } from 'node:events';
import type { Command } from 'commander';
import { escapeControlChars } from '@moldau/primitives';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { usageFailure } from '../command/command-failure.ts';
import { collectList, tryParseAddress } from '../command/option-values.ts';
import { formatByteSize } from '../output/format.ts';
import type { DecodedMessage } from './decode.ts';
import { type Endpoint, type TraceEvents, TraceProxy } from './proxy.ts';
import { countErrors, findApiKey, learnTopicNames, summarizeMessage, toJson } from './summary.ts';

interface TraceOptions {
  readonly listen: string;
  readonly api?: readonly string[];
  readonly errors?: boolean;
  readonly full?: boolean;
}

export function addTrace(parent: Command): void {
  clientCommand(parent, 'trace')
    .description(
      'Run a proxy between clients and brokers that prints every request and response. Point the client at the printed address. ' +
        'Broker addresses in responses are rewritten so that all traffic passes through the proxy. The client side does not use TLS.',
    )
    .option('--listen <host:port>', "the proxy's listen address (port 0 picks a free port)", 'localhost:0')
    .option('-a, --api <name>', 'only this API (produce, fetch, …); may be repeated', collectList)
    .option('--errors', 'only responses with an error')
    .option('--full', 'print whole messages instead of summaries')
    .action(
      commandAction<TraceOptions>(async (context, options) => {
        const apis = options.api?.map((name) => {
          const key = findApiKey(name);
          if (key === undefined)
            throw usageFailure(
              `There is no API ${name}.`,
              "Use Kafka's API names: produce, fetch, metadata, join-group, …",
            );
          return key;
        });
        const [first] = context.connection.brokers;
        const proxy = new TraceProxy({
          listen: parseEndpoint(options.listen),
          broker: parseEndpoint(first!),
          tls: context.connection.tls,
          events: new TracePrinter(context, options, apis === undefined ? undefined : new Set(apis)),
        });
        const { host, port } = await proxy.start();
        context.note(
          `Point the client at ${host}:${port}. Requests are forwarded to ${first}. Press Ctrl-C to stop.`,
        );
        if (!context.signal.aborted) await once(context.signal, 'abort');
        await proxy.close();
      }),
    );
}

function parseEndpoint(text: string): Endpoint {
  const address = tryParseAddress(text);
  if (address === undefined) throw usageFailure(`"${text}" is not of the form host:port.`);
  return address;
}

class TracePrinter implements TraceEvents {
  readonly #context: CommandContext;
  readonly #options: TraceOptions;
  readonly #apis: ReadonlySet<number> | undefined;
  readonly #topics = new Map<string, string>();

  constructor(context: CommandContext, options: TraceOptions, apis: ReadonlySet<number> | undefined) {
    this.#context = context;
    this.#options = options;
    this.#apis = apis;
  }

  connected(connection: number, { host, port }: Endpoint): void {
    this.#printEvent(connection, `connected to ${host}:${port}`);
  }

  closed(connection: number, reason: Error | undefined): void {
    this.#printEvent(connection, reason === undefined ? 'closed' : `closed: ${reason.message}`);
  }

  opaque(connection: number, bytes: number, direction: 'request' | 'response'): void {
    this.#printEvent(
      connection,
      `${direction === 'request' ? '→' : '←'} ${bytes} bytes that are not a Kafka message (SASL token?)`,
    );
  }

  request(connection: number, broker: Endpoint, request: DecodedMessage): void {
    if (this.#options.errors === true) return;
    this.#printMessage(connection, broker, request, undefined);
  }

  response(connection: number, broker: Endpoint, response: DecodedMessage, ms: number): void {
    if (response.message !== undefined) learnTopicNames(response.message, this.#topics);
    if (
      this.#options.errors === true &&
      response.problem === undefined &&
      countErrors(response.message).size === 0
    )
      return;
    this.#printMessage(connection, broker, response, ms);
  }

  #printEvent(connection: number, text: string): void {
    const { output, terminal } = this.#context;
    if (output.format === 'json' || this.#apis !== undefined || this.#options.errors === true) return;
    void output.write(`${terminal.style('dim', `${formatTimeOfDay()} ${connection} ${text}`)}\n`);
    void output.flush();
  }

  #printMessage(connection: number, broker: Endpoint, decoded: DecodedMessage, ms: number | undefined): void {
    if (this.#apis !== undefined && !this.#apis.has(decoded.apiKey)) return;
    const { output } = this.#context;
    void output.write(
      output.format === 'json'
        ? formatJsonLine(connection, broker, decoded, ms)
        : this.#formatMessage(connection, decoded, ms),
    );
    void output.flush();
  }

  #formatMessage(connection: number, decoded: DecodedMessage, ms: number | undefined): string {
    const { terminal } = this.#context;
    const { api, apiKey, version, correlationId, clientId, message, problem, bytes } = decoded;
    const failed = message !== undefined && countErrors(message).size > 0;
    const arrow =
      ms === undefined ? terminal.style('cyan', '→') : terminal.style(failed ? 'red' : 'green', '←');
    const latency = ms === undefined ? '' : `  ${ms.toFixed(1)} ms`;
    const client =
      ms === undefined && clientId !== null ? `  ${terminal.style('dim', escapeControlChars(clientId))}` : '';
    const name = terminal.style('bold', `${api} v${version}`);
    const head = `${formatTimeOfDay()} ${connection} ${arrow} ${name} #${correlationId}  ${formatByteSize(bytes)}${latency}${client}`;
    if (problem !== undefined) return `${head}  ${terminal.style('red', `cannot be decoded: ${problem}`)}\n`;
    if (this.#options.full === true) return `${head}\n${indent(JSON.stringify(toJson(message), null, 2))}\n`;
    const summary = escapeControlChars(summarizeMessage(apiKey, message!, this.#topics));
    return `${head}${summary === '' ? '' : '  '}${failed ? terminal.style('red', summary) : summary}\n`;
  }
}

function formatJsonLine(
  connection: number,
  broker: Endpoint,
  decoded: DecodedMessage,
  ms: number | undefined,
): string {
  const { message, problem, apiKey: _apiKey, ...rest } = decoded;
  return `${JSON.stringify({
    at: new Date().toISOString(),
    connection,
    broker: `${broker.host}:${broker.port}`,
    direction: ms === undefined ? 'request' : 'response',
    ...rest,
    ...(ms === undefined ? {} : { ms: Math.round(ms * 1000) / 1000 }),
    ...(problem === undefined ? { message: toJson(message) } : { problem }),
  })}\n`;
}

const formatTimeOfDay = (): string => new Date().toISOString().slice(11, 23);
const indent = (text: string): string => text.replace(/^/gm, '    ');
