// A serde for the plain JSON of a topic that has a JSON Schema. It needs no registry.
//
// Invariant: the validator's code is loaded when the serde is first used.

import { requireBytes, type Serde, SerdeNotReadyError } from '@moldau/client/serde';
import { checkOptions, MoldauError } from '@moldau/primitives';
import type { NativeCodec } from '@moldau/schemas/native/native-codec';
import { checkSerdeOptions, toSchemaText } from './serde-options.ts';

export interface ValidatedJsonOptions {
  /** The schemas that this one refers to, by the name in `$ref`. */
  readonly references?: Readonly<Record<string, string | object>>;
  /**
   * What happens to an integer that a `number` would alter. With `bigint` it becomes a bigint, and with
   * `number` the record is rejected. Default: `number`.
   */
  readonly longs?: 'bigint' | 'number';
}

interface LoadedCodec {
  readonly codec: NativeCodec;
  readonly decode: (bytes: Uint8Array) => unknown;
}

/**
 * Creates a serde for JSON without a schema id. It validates each value that it reads or writes, and keeps
 * undeclared properties. `moldau dev` generates `T`.
 *
 *     const clicks = topic('clicks', { value: validatedJson<Click>(schema) });
 *
 * @param schema a JSON Schema, as text or as a JSON value. An invalid one fails the first use.
 * @throws MoldauError INVALID_ARGUMENT if an option is invalid
 */
export function validatedJson<T = unknown>(
  schema: string | object,
  options: ValidatedJsonOptions = {},
): Serde<T> {
  checkOptions('validatedJson()', options, { references: true, longs: true });
  const { references = {}, longs = 'number' } = options;
  checkSerdeOptions({ schema, longs });
  const source = {
    text: toSchemaText(schema),
    references: Object.entries(references).map(([name, each]) => ({ name, text: toSchemaText(each) })),
  };
  let loaded: LoadedCodec | undefined;
  const load = async (): Promise<void> => {
    const { JsonNativeCodec } = await import('@moldau/schemas/native/json-native');
    try {
      const codec = new JsonNativeCodec(source, { longs, validateOnRead: true });
      loaded = { codec, decode: codec.decoder() };
    } catch (cause) {
      const message = `The serde's schema is invalid: ${(cause as Error).message}`;
      throw new MoldauError('INVALID_ARGUMENT', message, { cause });
    }
  };
  const requireLoaded = (): LoadedCodec => {
    if (loaded === undefined) throw new SerdeNotReadyError('the JSON Schema', load);
    return loaded;
  };
  return {
    name: 'json (JSON Schema)',
    serialize: (value) => requireLoaded().codec.encode(value),
    deserialize: (bytes) => requireLoaded().decode(requireBytes(bytes)) as T,
  };
}
