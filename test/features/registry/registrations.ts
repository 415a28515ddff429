// Registers new schemas through several registries at once, and checks the outcome:
//
// - Another registry finds each schema as soon as its registration is acknowledged.
// - In the end, every registry lists every acknowledged schema under its id.
// - kcat, reading uncommitted, finds no id with two schemas and no version with two ids in the topic.
import assert from 'node:assert/strict';
import { eventually, waitUntil } from '@moldau/runtime/test-support';
import { debianCommand } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { restCall, restJson, schemaWithField } from './rest-call.ts';

const WRITERS_PER_REGISTRY = 2;
/** Few subjects, so that the writers also compete for version numbers. */
const SUBJECTS = 5;
const RETRY_DELAY_MS = 100;
/** The writers of a registry slow down if it has acknowledged this many schemas since the last wait began. */
const BURST_SCHEMAS = 15;
const SLOW_DELAY_MS = 500;
/** A suspended registry never responds, and must not block the writers of the others. */
const LOOKUP_TIMEOUT_MS = 2000;

interface Version {
  readonly subject: string;
  readonly version: number;
  readonly id: number;
  readonly schema: string;
}

const fieldOf = (schema: string): string =>
  (JSON.parse(schema) as { fields: [{ name: string }] }).fields[0].name;

export class Registrations implements AsyncDisposable {
  readonly #urls: readonly string[];
  readonly #writers: Promise<unknown>;
  /** The id of each acknowledged schema, by the name of its field. */
  readonly #ids = new Map<string, number>();
  readonly #countByRegistry: number[];
  #countsAtWait: readonly number[] = [];
  #attempts = 0;
  #isStopping = false;
  #failure: Error | undefined;

  constructor(urls: readonly string[]) {
    this.#urls = urls;
    this.#countByRegistry = urls.map(() => 0);
    const writers = Array.from({ length: urls.length * WRITERS_PER_REGISTRY }, (_, i) =>
      this.#write(i % urls.length),
    );
    this.#writers = Promise.all(writers).catch((error: Error) => (this.#failure = error));
  }

  /** Waits until each registry, except the one at `downIndex`, has acknowledged ten more schemas. */
  async waitForProgress(downIndex = -1): Promise<void> {
    const before = (this.#countsAtWait = [...this.#countByRegistry]);
    const isDone = () =>
      this.#countByRegistry.every((count, i) => i === downIndex || count >= before[i]! + 10);
    await waitUntil(() => this.#failure !== undefined || isDone(), {
      timeoutMs: DEFAULT_TIMEOUT_MS,
      message: () => `registrations went from ${before.join()} only to ${this.#countByRegistry.join()}`,
    });
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Stops the writers, and checks the registries and the topic. Returns a summary. */
  async verify(bootstrap: string): Promise<string> {
    await this[Symbol.asyncDispose]();
    if (this.#failure !== undefined) throw this.#failure;
    assert.equal(new Set(this.#ids.values()).size, this.#ids.size, 'an id was acknowledged for two schemas');
    for (const url of this.#urls)
      this.#checkVersions(
        url,
        await eventually(() => restJson<Version[]>(`${url}/schemas?limit=-1`), {
          timeoutMs: DEFAULT_TIMEOUT_MS,
        }),
      );
    const stored = await readWithKcat(bootstrap);
    this.#checkVersions('the topic', stored);
    return `${this.#ids.size} acknowledged (${this.#countByRegistry.join(' + ')}), ${stored.length} stored, ${this.#attempts} attempted`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await this.#writers;
  }

  #checkVersions(source: string, versions: readonly Version[]): void {
    const fieldById = new Map(versions.map(({ id, schema }) => [id, fieldOf(schema)]));
    assert.equal(fieldById.size, versions.length, `${source} has an id twice`);
    const keys = new Set(versions.map(({ subject, version }) => `${subject} ${version}`));
    assert.equal(keys.size, versions.length, `${source} has a version twice`);
    for (const [field, id] of this.#ids)
      assert.equal(fieldById.get(id), field, `${source} has lost the id ${id}`);
  }

  async #write(index: number): Promise<void> {
    while (!this.#isStopping) {
      const attempt = this.#attempts++;
      const [field, path] = [`f${attempt}`, `/subjects/s${attempt % SUBJECTS}`];
      const id = await this.#post(`${this.#urls[index]}${path}/versions`, field);
      if (id === undefined) {
        await stimulusDelay(RETRY_DELAY_MS);
        continue;
      }
      this.#ids.set(field, id);
      this.#countByRegistry[index]! += 1;
      const other = this.#urls[(index + 1) % this.#urls.length]!;
      const found = await this.#post(`${other}${path}`, field, AbortSignal.timeout(LOOKUP_TIMEOUT_MS));
      assert.equal(found ?? id, id, 'another registry returned another id');
      if (this.#countByRegistry[index]! >= (this.#countsAtWait[index] ?? 0) + BURST_SCHEMAS)
        await stimulusDelay(SLOW_DELAY_MS);
    }
  }

  /** Resolves to the id in the response, or to undefined if the registry is down or unavailable. */
  async #post(url: string, field: string, signal?: AbortSignal): Promise<number | undefined> {
    const response = await restCall(url, { body: schemaWithField(field), signal }).catch(() => undefined);
    if (response === undefined || response.status >= 500) return undefined;
    assert.equal(response.status, 200, `${url} with ${field}: ${response.text}`);
    return (JSON.parse(response.text) as Version).id;
  }
}

/** Reads the SCHEMA records with a client that we did not write, and checks that keys match their values. */
async function readWithKcat(bootstrap: string): Promise<Version[]> {
  const kcat = await debianCommand('kcat');
  const isolation = ['-X', 'isolation.level=read_uncommitted', '-X', 'check.crcs=true'];
  const output = await runCommand(kcat, [
    '-C',
    '-b',
    bootstrap,
    '-t',
    '_schemas',
    '-e',
    '-q',
    '-J',
    ...isolation,
  ]);
  return output
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as { key: string; payload: string })
    .filter(({ key }) => key.includes('"SCHEMA"'))
    .map(({ key, payload }) => {
      const value = JSON.parse(payload) as Version;
      assert.deepEqual(JSON.parse(key), {
        keytype: 'SCHEMA',
        subject: value.subject,
        version: value.version,
        magic: 1,
      });
      return value;
    });
}
