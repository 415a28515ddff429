// The Protobuf implementation of SchemaLanguage. It accepts .proto text and base64-encoded descriptors.
//
// Invariants:
// - The text and the descriptor of one schema have the same canonical text.
// - The canonical text of a new schema has been compiled, so a registry can read what it stores.

import { type DescFile, toBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { InvalidSchemaError, type ParsedSchema, type SchemaLanguage } from '../language.ts';
import { compareProto, messagesOf } from './protobuf-compatibility.ts';
import { type CompiledProto, compileProto, isDescriptor } from './protobuf-compiler.ts';
import { printProto } from './protobuf-printer.ts';
import { copyProtoTags } from './protobuf-tags.ts';
import { validateProto } from './protobuf-validator.ts';

/** The file name in a served descriptor. A registry does not store names, but the runtimes require one. */
const FILE_NAME = 'default';
/** The estimated length of the definition of a built-in message, enum or extension. */
const CHARACTERS_PER_TYPE = 200;

interface ParsedProtobuf extends ParsedSchema {
  readonly compiled: CompiledProto;
}

export const protobufLanguage: SchemaLanguage<ParsedProtobuf> = {
  parse(source, { isNew }) {
    if (source.text.trim() === '') throw new InvalidSchemaError('The schema is empty.');
    const isText = !isDescriptor(source.text);
    const original = compileProto(source, isNew);
    if (isNew && isText) validateProto(original.file, original.registry);
    // Compiling the printed text normalizes a descriptor, and subjects it to the checks of the parser.
    const recompile = (): CompiledProto => compileProto({ ...source, text: print(original, false) }, isNew);
    const compiled = isText && !isNew ? original : recompile();
    if (isNew && !isText) validateProto(compiled.file, compiled.registry);
    // Printing would lose the unresolved parts of a stored schema.
    const verbatim = original.isComplete ? undefined : source.text;
    const supplied = new Set(['', ...source.references.map(({ name }) => name)]);
    const builtInTypes = [...compiled.registry].filter(({ file }) => !supplied.has(file.proto.name));
    return {
      compiled,
      builtInLength: builtInTypes.length * CHARACTERS_PER_TYPE,
      canonical: () => verbatim ?? print(compiled, false),
      normalized: () => verbatim ?? print(compiled, true),
      format: (name) => (name === 'serialized' ? serialize(recompile().file) : undefined),
      recordNames: () => messagesOf(compiled.file).map(({ typeName }) => typeName),
      fieldNames: () => compiled.file.messages[0]?.fields.map(({ name }) => name) ?? [],
    };
  },
  compare: (previous, next, direction, policy) =>
    compareProto(previous.compiled, next.compiled, direction, policy),
  propagateTags(previous, source) {
    const next = compileProto(source, false, { importsMeta: true });
    return next.isComplete && copyProtoTags(previous.compiled, next) ? print(next, false) : source.text;
  },
};

function print(compiled: CompiledProto, sorted: boolean): string {
  return printProto(compiled.file.proto, compiled, sorted);
}

function serialize({ proto }: DescFile): string {
  proto.name = FILE_NAME;
  return Buffer.from(toBinary(FileDescriptorProtoSchema, proto)).toString('base64');
}
