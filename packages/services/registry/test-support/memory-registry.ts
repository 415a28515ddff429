// A registry whose log is an array, for the tests of the state machine and the REST API.

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { Mutex } from '@moldau/primitives';
import { SimulatedClock } from '@moldau/runtime/simulated';
import type { SchemaAnalyzer } from '@moldau/schemas/analyzer/analyzer';
import { createInThreadAnalyzer } from '@moldau/schemas/analyzer/in-thread-analyzer';
import { type ApiOptions, RegistryApi } from '../src/api/registry-api.ts';
import type { LogRecord, Update } from '../src/log/schema-log.ts';
import { RegistryState } from '../src/state/registry-state.ts';
import { Registry } from '../src/state/registry.ts';

interface Options extends Pick<ApiOptions, 'authorizer' | 'audit' | 'observe'> {
  readonly records?: readonly LogRecord[];
  readonly maxStateBytes?: number;
}

export interface TestResponse {
  readonly status: number;
  readonly contentType: string;
  readonly isRetriable?: boolean;
  readonly text: string;
  // oxlint-disable-next-line typescript/no-explicit-any -- tests inspect arbitrary JSON
  readonly json: any;
}

export class MemoryRegistry {
  readonly records: LogRecord[] = [];
  readonly clock = new SimulatedClock();
  readonly warnings: object[] = [];
  readonly state = new RegistryState({ warn: (fields) => void this.warnings.push(fields) });
  readonly registry: Registry;
  readonly api: RegistryApi;
  analyzerCalls = 0;
  /** Replace it to simulate a slow or unavailable log. */
  beforeSync: () => Promise<void> = async () => {};
  #applied = 0;
  readonly #updates = new Mutex();

  constructor({ records = [], maxStateBytes, ...options }: Options = {}) {
    const { state, clock } = this;
    this.records.push(...records);
    this.#catchUp();
    const receipts = options.authorizer && { createKey: randomUUID, secret: 'secret' };
    const log = { sync: () => this.#sync(), update: this.#update.bind(this), skippedEpochs: 0 };
    this.registry = new Registry({
      state,
      log,
      clock,
      analyzer: this.#countingAnalyzer(),
      maxStateBytes,
      receipts,
    });
    const logger = { error: ({ err }: Record<string, unknown>) => assert.ifError(err) };
    this.api = new RegistryApi({
      registry: this.registry,
      clusterId: 'cluster-1',
      clock,
      logger,
      ...options,
    });
  }

  /** @param line the method and the target, such as `GET /subjects` */
  async request(line: string, body?: unknown, headers: Record<string, string> = {}): Promise<TestResponse> {
    const [method = '', target = ''] = line.split(' ');
    const bytes = body instanceof Uint8Array ? body : Buffer.from(JSON.stringify(body) ?? '');
    const caller = { user: headers.user, clientAddress: '127.0.0.1' };
    const response = await this.api.handle({ method, target, headers, body: bytes, caller });
    const text = typeof response.body === 'string' ? response.body : [...response.body].join('');
    return {
      ...response,
      text,
      get json() {
        return JSON.parse(text || 'null') as unknown;
      },
    };
  }

  /** Returns the body of a request that must succeed. */
  async ok(line: string, body?: unknown): Promise<TestResponse['json']> {
    const response = await this.request(line, body);
    assert.ok(response.status < 300, `${line}: ${response.text}`);
    return response.json;
  }

  /** Returns the `error_code`, or undefined if the request succeeds. */
  async errorCode(
    line: string,
    body?: unknown,
    headers?: Record<string, string>,
  ): Promise<number | undefined> {
    const response = await this.request(line, body, headers);
    return response.status < 300 ? undefined : response.json.error_code;
  }

  /** Returns the id. */
  async register(subject: string, body: object): Promise<number> {
    return (await this.ok(`POST /subjects/${subject}/versions`, body)).id;
  }

  /** Returns a registry that has loaded the compacted log. */
  restartAfterCompaction(options: Options = {}): MemoryRegistry {
    return new MemoryRegistry({ ...options, records: compactRecords(this.records) });
  }

  async #sync(): Promise<void> {
    await this.beforeSync();
    this.#catchUp();
  }

  #update<T>(decide: () => Update<T> | Promise<Update<T>>): Promise<T> {
    return this.#updates.run(async () => {
      await this.#sync();
      const { records, result } = await decide();
      this.records.push(...records);
      this.#catchUp();
      return result;
    });
  }

  #catchUp(): void {
    for (; this.#applied < this.records.length; this.#applied++)
      this.state.apply(this.records[this.#applied]!, this.#applied);
  }

  #countingAnalyzer(): SchemaAnalyzer {
    const analyzer = createInThreadAnalyzer();
    const counted = <T>(result: T): T => {
      this.analyzerCalls++;
      return result;
    };
    return {
      analyze: (...args) => counted(analyzer.analyze(...args)),
      compare: (...args) => counted(analyzer.compare(...args)),
      format: (...args) => counted(analyzer.format(...args)),
      propagateTags: (...args) => counted(analyzer.propagateTags(...args)),
      close: () => analyzer.close(),
    };
  }
}

/** Compacts the first `end` records as Kafka does, including the removal of tombstones. */
export function compactRecords(records: readonly LogRecord[], end = records.length): LogRecord[] {
  const lastIndex = new Map(records.slice(0, end).map(({ key }, index) => [key, index]));
  return records.filter(
    ({ key, value }, index) => index >= end || (value !== null && lastIndex.get(key) === index),
  );
}

/** Returns the request body for an Avro record. A field is an int, which has a default if it ends in `?`. */
export function avroRecord(...fields: string[]): { schema: string } {
  const toField = (field: string): object =>
    field.endsWith('?')
      ? { name: field.slice(0, -1), type: 'int', default: 0 }
      : { name: field, type: 'int' };
  return { schema: JSON.stringify({ type: 'record', name: 'Order', fields: fields.map(toField) }) };
}
