// Checks Moldau's Protobuf language against implementations that we did not write:
//
// - For samples and for Google's own files, the served descriptor equals protoc's. Python's protobuf,
//   protobuf-go and @bufbuild/protobuf load it, and protoc's descriptor has the same identity as the text.
// - protoc rejects the invalid samples too.
// - If Moldau calls a generated change compatible, Python reads the writer's data without loss.

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { create, createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { SeededRandom } from '@moldau/runtime/simulated';
import { protobufLanguage } from '@moldau/schemas/protobuf/protobuf-language';
import { INVALID_PROTOS, VALID_PROTOS } from '@moldau/schemas/test-support/protobuf-samples';
import { cacheDirectory, installOnce, installPythonEnvironment } from '../../../harness/install-cache.ts';
import { requireCommand } from '../../../harness/missing-tool.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { generatePair } from './schema-pairs.ts';

const BATCH = 500;
const DEADLINE_MS = 300_000;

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
  await checkReadability(short ? BATCH : 10_000);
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
  const go = requireCommand(['go'], 'load descriptors with protobuf-go');
  const sources = join(import.meta.dirname, 'go');
  const program = join(cacheDirectory, 'protobuf-go');
  const inputs = readdirSync(sources)
    .sort()
    .map((name) => join(sources, name));
  await installOnce('protobuf-go', program, inputs, () =>
    runCommand(go, ['build', '-o', program, '.'], { cwd: sources, deadlineMs: DEADLINE_MS }),
  );
  await runCommand(program, [], {
    input: files.map(({ name, serialized }) => `${name} ${serialized}\n`).join(''),
  });
}

async function checkReadability(total: number): Promise<void> {
  const random = new SeededRandom(1);
  const counts = new Map<string, number>();
  for (let done = 0; done < total; done += BATCH) {
    const pairs = Array.from({ length: BATCH }, () => generatePair(random));
    // The new schema is the reader for even indexes, and the writer for odd ones.
    const request = pairs.map((pair, index) => (index % 2 === 0 ? pair : pair.toReversed()));
    const results = await python<string[]>('read_pairs', request);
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
  console.log(Object.fromEntries(counts));
  assert.ok(counts.get('compatible, ok')! > total / 4, 'too few changes are compatible');
  // Without these, the generated data could be too simple to reveal a wrong verdict.
  for (const failure of ['decode error', 'required field missing', 'value altered'])
    assert.ok(counts.has(`incompatible, ${failure}`), `no change caused: ${failure}`);
}
