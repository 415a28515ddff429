// Loads every generated codec for tests.
import type { Codec } from '../src/codec.ts';
import { codecName } from '../gen/emit-types.ts';
import type { StructValue } from './interpreter.ts';
import { loadSchemas } from '../gen/load-schemas.ts';
import { type MessageSchema, listVersions } from '../gen/schema.ts';

/** A generated codec with its schema, for tests that iterate over all codecs. */
export interface CodecUnderTest {
  readonly message: MessageSchema;
  readonly codec: Codec<StructValue>;
  readonly versions: readonly number[];
}

export async function loadGeneratedCodecs(): Promise<CodecUnderTest[]> {
  const all: CodecUnderTest[] = [];
  for (const { path, schema } of loadSchemas()) {
    if (schema.messages.length === 0) continue;
    const module = (await import(`../src/generated/${path}.ts`)) as Record<string, Codec<StructValue>>;
    for (const message of schema.messages) {
      all.push({ message, codec: module[codecName(message)]!, versions: listVersions(message.versions) });
    }
  }
  return all;
}
