// `moldau trace`: a proxy between clients and brokers that prints one line per request and response.
//
//   moldau trace --listen localhost:9999 --brokers broker:9092    then point the client at localhost:9999

import { once } from 'node:events';
import type { Command } from 'commander';
import { usageFailure } from '../command/command-failure.ts';
import { clientCommand, runs, type CommandContext } from '../command/client-command.ts';
import { bytesText } from '../output/number-text.ts';
import { visible } from '../output/table.ts';
import { gatherList } from '../values/count.ts';
import type { Decoded } from './exchange.ts';
import type { Endpoint } from './change-response.ts';
import { apiKeyOf, errorsIn, jsonOf, learnTopicNames, summaryOf } from './summary.ts';
import { TraceProxy, type TraceEvents } from './trace-proxy.ts';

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
    .option('--listen <host:port>', 'the proxy\'s listen address (port 0 picks a free port)', 'localhost:0')
    .option('-a, --api <name>', 'only this API (produce, fetch, …); may be repeated', gatherList)
    .option('--errors', 'only responses with an error')
    .option('--full', 'print whole messages instead of summaries')
    .action(
      runs<TraceOptions>(async (context, options) => {
        const apis = options.api?.map((name) => {
          const key = apiKeyOf(name);
          if (key === undefined)
            throw usageFailure(
              `There is no API ${name}.`,
              'Use Kafka\'s API names: produce, fetch, metadata, join-group, …',
            );
          return key;
        });
        const [first] = context.connection.brokers;
        const proxy = new TraceProxy({
          listen: endpointOf(options.listen),
          broker: endpointOf(first!),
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

function endpointOf(text: string): Endpoint {
  const match = /^(?:\[([^\]]+)\]|([^:]+)):(\d+)$/.exec(text);
  const port = Number(match?.[3]);
  if (match === null || port > 65_535) throw usageFailure(`"${text}" is not of the form host:port.`);
  return { host: match[1] ?? match[2]!, port };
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
    this.#event(connection, `connected to ${host}:${port}`);
  }

  closed(connection: number, reason: Error | undefined): void {
    this.#event(connection, reason === undefined ? 'closed' : `closed: ${reason.message}`);
  }

  opaque(connection: number, bytes: number, direction: 'request' | 'response'): void {
    this.#event(
      connection,
      `${direction === 'request' ? '→' : '←'} ${bytes} bytes that are not a Kafka message (SASL token?)`,
    );
  }

  request(connection: number, broker: Endpoint, request: Decoded): void {
    if (this.#options.errors === true) return;
    this.#line(connection, broker, request, undefined);
  }

  response(connection: number, broker: Endpoint, response: Decoded, ms: number): void {
    if (response.message !== undefined) learnTopicNames(response.message, this.#topics);
    if (
      this.#options.errors === true &&
      response.problem === undefined &&
      errorsIn(response.message).size === 0
    )
      return;
    this.#line(connection, broker, response, ms);
  }

  #event(connection: number, text: string): void {
    const { output, terminal } = this.#context;
    if (output.format === 'json' || this.#apis !== undefined || this.#options.errors === true) return;
    void output.write(`${terminal.style('dim', `${now()} ${connection} ${text}`)}\n`);
    void output.flush();
  }

  #line(connection: number, broker: Endpoint, decoded: Decoded, ms: number | undefined): void {
    if (this.#apis !== undefined && !this.#apis.has(decoded.apiKey)) return;
    const { output } = this.#context;
    void output.write(
      output.format === 'json'
        ? jsonLine(connection, broker, decoded, ms)
        : this.#text(connection, decoded, ms),
    );
    void output.flush();
  }

  #text(connection: number, decoded: Decoded, ms: number | undefined): string {
    const { terminal } = this.#context;
    const { api, apiKey, version, correlationId, clientId, message, problem, bytes } = decoded;
    const failed = message !== undefined && errorsIn(message).size > 0;
    const arrow =
      ms === undefined ? terminal.style('cyan', '→') : terminal.style(failed ? 'red' : 'green', '←');
    const took = ms === undefined ? '' : `  ${ms.toFixed(1)} ms`;
    const who = ms === undefined && clientId !== null ? `  ${terminal.style('dim', visible(clientId))}` : '';
    const name = terminal.style('bold', `${api} v${version}`);
    const head = `${now()} ${connection} ${arrow} ${name} #${correlationId}  ${bytesText(bytes)}${took}${who}`;
    if (problem !== undefined) return `${head}  ${terminal.style('red', `cannot be decoded: ${problem}`)}\n`;
    if (this.#options.full === true)
      return `${head}\n${indented(JSON.stringify(jsonOf(message), null, 2))}\n`;
    const summary = visible(summaryOf(apiKey, message!, this.#topics));
    return `${head}${summary === '' ? '' : '  '}${failed ? terminal.style('red', summary) : summary}\n`;
  }
}

function jsonLine(connection: number, broker: Endpoint, decoded: Decoded, ms: number | undefined): string {
  const { message, problem, apiKey: _apiKey, ...rest } = decoded;
  return `${JSON.stringify({
    at: new Date().toISOString(),
    connection,
    broker: `${broker.host}:${broker.port}`,
    direction: ms === undefined ? 'request' : 'response',
    ...rest,
    ...(ms === undefined ? {} : { ms: Math.round(ms * 1000) / 1000 }),
    ...(problem === undefined ? { message: jsonOf(message) } : { problem }),
  })}\n`;
}

const now = (): string => new Date().toISOString().slice(11, 23);
const indented = (text: string): string => text.replace(/^/gm, '    ');
