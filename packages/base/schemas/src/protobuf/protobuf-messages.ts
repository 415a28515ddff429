// Loads the messages of a stored Protobuf schema for the codecs, with the compiler that the registry uses.
//
// Invariants:
// - `confluent.field_meta` has the same effect in every file, whether or not the file imports its definition,
//   and even if the field has other options that cannot be resolved.
// - The messages keep an imported file in memory only if they use one of its types.

import {
  type DescEnum,
  type DescExtension,
  type DescField,
  type DescMessage,
  getExtension,
} from '@bufbuild/protobuf';
import type { SchemaSource } from '../language.ts';
import { type CompiledProto, compileProto, META_FILE } from './protobuf-compiler.ts';
import { setOptions } from './protobuf-options.ts';
import type { Element, OptionText } from './protobuf-parser.ts';

const FIELD_META = 'confluent.field_meta';

/** What the descriptor of a message or a field omits. */
const extensionsByMessage = new WeakMap<DescMessage, readonly DescExtension[]>();
const optionsByElement = new WeakMap<Element, readonly OptionText[]>();
const commentsByElement = new WeakMap<Element, string>();

let metaFile: CompiledProto | undefined;

/**
 * Returns the top-level messages of a schema, in declaration order.
 *
 * An import that is neither a registry reference nor built in is skipped, because such files usually define
 * only options. If the schema needs a type from a skipped file, the error names that type.
 *
 * @throws InvalidSchemaError
 */
export function loadMessages(source: SchemaSource): readonly DescMessage[] {
  const { file, registry, parsedFiles } = compileProto(source, false);
  const extensions = [...registry].filter((type) => type.kind === 'extension');
  for (const [message, list] of Map.groupBy(extensions, ({ extendee }) => extendee))
    extensionsByMessage.set(message, list);
  for (const { options, comments } of parsedFiles) {
    for (const [element, texts] of options) optionsByElement.set(element, texts);
    for (const [element, comment] of comments) commentsByElement.set(element, comment);
  }
  // Callers cache the messages. A schema with a custom option imports descriptor.proto, and each compilation
  // has its own copy of that file, which takes 150 KB. A field refers to its type directly.
  for (const { dependencies } of registry.files) dependencies.length = 0;
  return file.messages;
}

/** Returns the fields of a message in declaration order, followed by its extensions. */
export function fieldsOf(message: DescMessage): readonly (DescField | DescExtension)[] {
  return [...message.fields, ...(extensionsByMessage.get(message) ?? [])];
}

const numbersByEnum = new WeakMap<DescEnum, ReadonlyMap<string, number>>();

/** Returns the number of the enum's value with this name, if it has one. */
export function findEnumNumber(type: DescEnum, symbol: string): number | undefined {
  // An unvalidated schema can repeat a name. The first value wins.
  if (!numbersByEnum.has(type))
    numbersByEnum.set(type, new Map(type.values.toReversed().map(({ name, number }) => [name, number])));
  return numbersByEnum.get(type)!.get(symbol);
}

/** Returns the comment that documents a message, an enum or a field. */
export function commentOf({ proto }: { readonly proto: Element }): string | undefined {
  return commentsByElement.get(proto);
}

/**
 * Returns the parameters in a field option such as `[(confluent.field_meta) = { params: [{ key: "scale",
 * value: "2" }] }]`. A malformed option has none.
 */
export function metaParameters({ proto }: DescField | DescExtension): ReadonlyMap<string, string> {
  const texts = (optionsByElement.get(proto) ?? [])
    .filter(({ name }) => name[0] === `(${FIELD_META})` || name[0] === `(.${FIELD_META})`)
    .map(({ name, value }) => ({ name: name.with(0, `(.${FIELD_META})`), value }));
  if (texts.length === 0 && proto.options?.$unknown === undefined) return new Map();
  metaFile ??= compileProto({ text: `import "${META_FILE}";`, references: [] }, false);
  // Only a schema that was submitted as a descriptor has options without their text.
  const field = { ...proto, options: texts.length === 0 ? proto.options : undefined };
  try {
    setOptions(field, texts, metaFile);
    const meta = getExtension(field.options!, metaFile.registry.getExtension(FIELD_META)!);
    return new Map(Object.entries((meta as { params?: Record<string, string> }).params ?? {}));
  } catch {
    return new Map();
  }
}
