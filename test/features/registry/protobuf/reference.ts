// Checks Moldau's Protobuf language against implementations that we did not write:
//
// - For samples and for Google's own files, the served descriptor equals protoc's. Python's protobuf,
//   protobuf-go and @bufbuild/protobuf load it, and protoc's descriptor has the same identity as the text.
// - protoc rejects the invalid samples too.
// - If Moldau calls a generated change compatible, Python reads the writer's data without loss.
//
// The recording has protoc's descriptors of the samples, and Python's results for generated changes. The
// other checks give Moldau's output to those implementations, so they cannot be recorded.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { create, createFileRegistry, fromBinary, toJson } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { SeededRandom } from '@moldau/runtime/simulated';
import { protobufLanguage } from '@moldau/schemas/protobuf/protobuf-language';
import { INVALID_PROTOS, VALID_PROTOS } from '@moldau/schemas/test-support/protobuf-samples';
import { type Ask, Recording } from '../../../compatibility/oracle/recording.ts';
import { buildGoProgram, installPythonEnvironment } from '../../../harness/install-cache.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { generatePair } from './schema-pairs.ts';

const BATCH = 500;
const DEADLINE_MS = 300_000;
const RECORDED_PAIRS = 1000;

const openRecording = (name: string, peer: string): Recording =>
  new Recording({
    file: new URL(name, import.meta.url),
    peer,
    pin: [new URL('requirements.txt', import.meta.url), new RegExp(`^${peer}==(.+)`, 'm')],
    command: 'npm run suite -- registry --only protobuf --record',
  });
const DESCRIPTORS = openRecording('protoc-descriptors.txt', 'grpcio-tools');
const READS = openRecording('python-reads.txt', 'protobuf');

type Texts = Readonly<Record<string, string>>;

export async function run({ short }: { readonly short: boolean }): Promise<void> {
  await compareWithProtoc();
  assert.deepEqual(
    await python(
      'accepted',
      INVALID_PROTOS.map(([text]) => text),
    ),
    [],
    'protoc accepts these',
  );
  await compareSamples(compileSamples);
  console.log(await checkReadability(short ? BATCH : 10_000, readPairs));
}

export async function record(): Promise<void> {
  await DESCRIPTORS.record(compileSamples, compareSamples);
  await READS.record(readPairs, (ask) => checkReadability(RECORDED_PAIRS, ask));
}

export const compareWithRecordedDescriptors = (): Promise<void> => compareSamples(DESCRIPTORS.replay);

export async function compareWithRecordedReads(): Promise<void> {
  await checkReadability(RECORDED_PAIRS, READS.replay);
}

/** Each input is a name and a text as a JSON array. Each answer is protoc's descriptor in base64. */
async function compileSamples(inputs: readonly string[]): Promise<string[]> {
  const files = inputs.map((input) => JSON.parse(input) as [name: string, text: string]);
  const descriptors = await python<Texts>('descriptors', Object.fromEntries(files));
  return files.map(([name]) => descriptors[name]!);
}

/** Each input is the writer's and the reader's schema as a JSON array. */
function readPairs(inputs: readonly string[]): Promise<string[]> {
  return python(
    'read_pairs',
    inputs.map((input): unknown => JSON.parse(input)),
  );
}

async function compareSamples(ask: Ask): Promise<void> {
  const samples = Object.entries(VALID_PROTOS);
  const answers = await ask(samples.map((sample) => JSON.stringify(sample)));
  const descriptors = Object.fromEntries(samples.map(([name], index) => [name, answers[index]!]));
  for (const [name, text] of samples) {
    const parsed = parse(text, VALID_PROTOS);
    assert.deepEqual(decode(parsed.format('serialized')!, name), decode(descriptors[name]!, name));
    // This also compares the custom options.
    assert.equal(parse(descriptors[name]!, descriptors).canonical(), parsed.canonical());
  }
}

/** Returns a descriptor as JSON, without its custom options. */
function decode(base64: string, name: string): unknown {
  const file = Object.assign(fromBinary(FileDescriptorProtoSchema, Buffer.from(base64, 'base64')), { name });
  // protoc creates empty options for `rpc ... {}`.
  return JSON.parse(JSON.stringify(toJson(FileDescriptorProtoSchema, file)).replaceAll(',"options":{}', ''));
}

async function python<T>(command: string, request: unknown): Promise<T> {
  const interpreter = await installPythonEnvironment('protoc', join(import.meta.dirname, 'requirements.txt'));
  const args = [join(import.meta.dirname, 'reference.py'), command];
  return JSON.parse(
    await runCommand(interpreter, args, { input: JSON.stringify(request), deadlineMs: DEADLINE_MS }),
  ) as T;
}

function parse(text: string, files: Texts = {}): ReturnType<typeof protobufLanguage.parse> {
  const references = Object.entries(files).map(([name, source]) => ({ name, text: source }));
  return protobufLanguage.parse({ text, references }, { isNew: true });
}

async function compareWithProtoc(): Promise<void> {
  const texts: Texts = { ...(await python<Texts>('library_files', null)), ...VALID_PROTOS };
  const files = Object.entries(texts).map(([name, text]) => {
    const parsed = parse(text, texts);
    return { name, text, canonical: parsed.canonical(), serialized: parsed.format('serialized')! };
  });
  const { descriptors, differences } = await python<{ descriptors: Texts; differences: string[] }>(
    'compare',
    Object.fromEntries(files.map((file) => [file.name, file])),
  );
  assert.deepEqual(differences, []);
  for (const { name, canonical } of files)
    assert.equal(parse(descriptors[name]!, descriptors).canonical(), canonical);
  const file = files.map(({ name, serialized }) =>
    Object.assign(fromBinary(FileDescriptorProtoSchema, Buffer.from(serialized, 'base64')), { name }),
  );
  createFileRegistry(create(FileDescriptorSetSchema, { file }));
  await loadInGo(files.filter(({ name }) => !name.startsWith('google/protobuf/')));
  for (const name of Object.keys(texts).filter((path) => path.startsWith('google/type/')))
    checkBuiltIn(name, texts);
  console.log(`${files.length} files have the same descriptor as with protoc`);
}

/** Checks that a built-in file has the types and the fields of Google's file. */
function checkBuiltIn(name: string, texts: Texts): void {
  const [builtIn, original] = [{}, texts].map((files) => {
    const { dependencies } = parse(`import "${name}";`, files).compiled.file;
    const { messageType, enumType } = dependencies[0]!.proto;
    return { messageType, enumType };
  });
  assert.deepEqual(builtIn, original);
}

async function loadInGo(files: readonly { name: string; serialized: string }[]): Promise<void> {
  const program = await buildGoProgram('protobuf-go', join(import.meta.dirname, 'go'));
  await runCommand(program, [], {
    input: files.map(({ name, serialized }) => `${name} ${serialized}\n`).join(''),
  });
}

/** Returns the count of each outcome. */
async function checkReadability(total: number, ask: Ask): Promise<Record<string, number>> {
  const random = new SeededRandom(1);
  const counts = new Map<string, number>();
  for (let done = 0; done < total; done += BATCH) {
    const pairs = Array.from({ length: BATCH }, () => generatePair(random));
    // The new schema is the reader for even indexes, and the writer for odd ones.
    const request = pairs.map((pair, index) => (index % 2 === 0 ? pair : pair.toReversed()));
    const results = await ask(request.map((pair) => JSON.stringify(pair)));
    for (const [index, [previous, next]] of pairs.entries()) {
      const direction = index % 2 === 0 ? 'BACKWARD' : 'FORWARD';
      const isCompatible =
        protobufLanguage.compare(parse(previous), parse(next), direction, 'LOSSLESS').length === 0;
      if (isCompatible)
        assert.equal(results[index], 'ok', `${results[index]}, ${direction}:\n${previous}\n\n${next}`);
      const outcome = `${isCompatible ? 'compatible' : 'incompatible'}, ${results[index]}`;
      counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
    }
  }
  assert.ok(counts.get('compatible, ok')! > total / 4, 'too few changes are compatible');
  // Without these, the generated data could be too simple to reveal a wrong verdict.
  for (const failure of ['decode error', 'required field missing', 'value altered'])
    assert.ok(counts.has(`incompatible, ${failure}`), `no change caused: ${failure}`);
  return Object.fromEntries(counts);
}
