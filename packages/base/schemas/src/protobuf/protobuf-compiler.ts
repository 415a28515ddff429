// Compiles a Protobuf schema and its imports into descriptors.
//
//     .proto text ---- parse ----+
//                                +--> link --> reflection model --> custom options
//     base64 descriptor - decode +
//
// Invariant: an import resolves only to a reference or a built-in file. It is never a path or a URL.

import { create, createFileRegistry, type DescFile, type FileRegistry, fromBinary } from '@bufbuild/protobuf';
import * as wkt from '@bufbuild/protobuf/wkt';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import { builtInProtoText } from './protobuf-built-ins.ts';
import { fail, Linker } from './protobuf-linker.ts';
import { type Definitions, isCustom, setOptions } from './protobuf-options.ts';
import { EDITIONS, type ParsedFile, parseProtoText } from './protobuf-parser.ts';
import { quote } from './protobuf-tokens.ts';

/** Maximum length of a chain of imports. */
const MAX_IMPORT_DEPTH = 100;

/** Confluent's Protobuf converter uses the options of this file without importing it. */
export const META_FILE = 'confluent/meta.proto';
const META_OPTION = /^\(\.?confluent\.(?:file|message|field|enum|enum_value)_meta\)$/;

const WELL_KNOWN: ReadonlyMap<string, wkt.FileDescriptorProto> = new Map(
  [
    wkt.file_google_protobuf_any,
    wkt.file_google_protobuf_api,
    wkt.file_google_protobuf_compiler_plugin,
    wkt.file_google_protobuf_cpp_features,
    wkt.file_google_protobuf_descriptor,
    wkt.file_google_protobuf_duration,
    wkt.file_google_protobuf_empty,
    wkt.file_google_protobuf_field_mask,
    wkt.file_google_protobuf_go_features,
    wkt.file_google_protobuf_java_features,
    wkt.file_google_protobuf_source_context,
    wkt.file_google_protobuf_struct,
    wkt.file_google_protobuf_timestamp,
    wkt.file_google_protobuf_type,
    wkt.file_google_protobuf_wrappers,
  ].map(({ proto }) => [proto.name, proto]),
);

export interface CompiledProto extends Definitions {
  readonly file: DescFile;
  readonly registry: FileRegistry;
  /** False if the descriptor of a stored schema lacks imports or options that could not be resolved. */
  readonly isComplete: boolean;
  /** The schema and its imports, with what descriptors omit: comments, and the text of options. */
  readonly parsedFiles: readonly ParsedFile[];
}

/** A .proto file with any statement has a character that base64 does not use. */
export function isDescriptor(text: string): boolean {
  return /^[A-Za-z\d+/]+={0,2}$/.test(text.trim());
}

/**
 * @param isNew false to tolerate what other registries accept: missing imports that only define options,
 *   indirect imports, and duplicate enum values
 * @param options.importsMeta true to import Confluent's options even if the schema uses none
 * @throws InvalidSchemaError
 */
export function compileProto(
  source: SchemaSource,
  isNew: boolean,
  { importsMeta = false } = {},
): CompiledProto {
  return new Compilation(source, importsMeta).compile(isNew);
}

class Compilation {
  readonly #source: SchemaSource;
  readonly #importsMeta: boolean;
  readonly #linker = new Linker();
  /** The linked imports by path. Each follows its own imports. */
  readonly #files = new Map<string, wkt.FileDescriptorProto>();
  readonly #parsedFiles: ParsedFile[] = [];
  readonly #importChain: string[] = [];
  #isComplete = true;

  constructor(source: SchemaSource, importsMeta: boolean) {
    this.#importsMeta = importsMeta;
    this.#source = source;
  }

  compile(isNew: boolean): CompiledProto {
    const { file, options } = this.#load('', this.#source.text, isNew);
    const registry = createRegistry([...this.#files.values(), file]);
    const definitions = { linker: this.#linker, registry };
    for (const [element, texts] of options)
      this.#attempt(isNew, () => setOptions(element, texts.filter(isCustom), definitions));
    return {
      ...definitions,
      file: registry.getFile('')!,
      isComplete: this.#isComplete,
      parsedFiles: this.#parsedFiles,
    };
  }

  /** Runs a step that a stored schema may fail. */
  #attempt(isNew: boolean, step: () => void): void {
    try {
      step();
    } catch (error) {
      if (isNew || !(error instanceof InvalidSchemaError)) throw error;
      this.#isComplete = false;
    }
  }

  #load(path: string, text: string, isNew: boolean): ParsedFile {
    const parsed = this.#inFile(path, () =>
      isDescriptor(text) ? decodeDescriptor(text) : parseProtoText(text, isNew),
    );
    this.#parsedFiles.push(parsed);
    const { file } = parsed;
    file.name = path;
    const imports = [...file.dependency, ...file.optionDependency];
    if (isNew && new Set(imports).size < imports.length) fail('The schema imports a file twice.');
    const missing = imports.filter((name) => !this.#import(name));
    if (isNew && missing.length > 0)
      fail(
        `The import ${quote(missing[0]!.slice(0, 200))} is not built in. Register that file, and add a reference with that name.`,
      );
    if (missing.length > 0) {
      removeImports(file, new Set(missing));
      this.#isComplete = false;
    }
    if (path === '' && !imports.includes(META_FILE) && this.#needsMeta(parsed) && this.#import(META_FILE))
      for (const list of [imports, file.dependency]) list.push(META_FILE);
    // Standard options come first, because the linker and the reflection model depend on some of them.
    for (const [element, texts] of parsed.options)
      this.#attempt(isNew, () =>
        setOptions(
          element,
          texts.filter((option) => !isCustom(option)),
        ),
      );
    this.#inFile(path, () => this.#linker.link(file, isNew ? this.#visibleFrom(file, imports) : undefined));
    return parsed;
  }

  /** A schema that has its own definitions of the options keeps them. */
  #needsMeta({ file, options }: ParsedFile): boolean {
    if (file.package === 'confluent') return false;
    if (this.#linker.isDeclared('confluent.Meta') && !this.#files.has(META_FILE)) return false;
    return (
      this.#importsMeta ||
      options.values().some((texts) => texts.some(({ name }) => META_OPTION.test(name[0]!)))
    );
  }

  #inFile<T>(path: string, step: () => T): T {
    try {
      return step();
    } catch (error) {
      if (path === '' || !(error instanceof InvalidSchemaError)) throw error;
      return fail(`The import ${quote(path.slice(0, 200))} is invalid. ${error.message}`);
    }
  }

  /** Links an imported file. Returns false if there is none with that path. */
  #import(path: string): boolean {
    if (this.#files.has(path)) return true;
    const wellKnown = WELL_KNOWN.get(path);
    if (wellKnown !== undefined) {
      for (const name of wellKnown.dependency) this.#import(name);
      this.#linker.declare(wellKnown);
      this.#files.set(path, wellKnown);
      return true;
    }
    const text = this.#source.references.find(({ name }) => name === path)?.text ?? builtInProtoText(path);
    if (text === undefined || path === '') return false;
    if (this.#importChain.includes(path)) fail(`The file ${quote(path.slice(0, 200))} imports itself.`);
    if (this.#importChain.push(path) > MAX_IMPORT_DEPTH)
      fail(`Imports are nested more than ${MAX_IMPORT_DEPTH} levels deep.`);
    // The options of an import are not part of this schema's descriptor.
    const wasComplete = this.#isComplete;
    this.#files.set(path, this.#load(path, text, false).file);
    this.#isComplete = wasComplete;
    this.#importChain.pop();
    return true;
  }

  /** Returns a file, its imports, and the files that those import publicly. */
  #visibleFrom(file: wkt.FileDescriptorProto, imports: readonly string[]): Set<wkt.FileDescriptorProto> {
    const visible = new Set(imports.map((path) => this.#files.get(path)!));
    for (const { dependency, publicDependency } of visible)
      for (const index of publicDependency) visible.add(this.#files.get(dependency[index]!)!);
    return visible.add(file);
  }
}

function createRegistry(files: wkt.FileDescriptorProto[]): FileRegistry {
  try {
    return createFileRegistry(create(wkt.FileDescriptorSetSchema, { file: files }));
  } catch (error) {
    throw new InvalidSchemaError(`The schema is inconsistent: ${(error as Error).message}.`, {
      cause: error,
    });
  }
}

function decodeDescriptor(text: string): ParsedFile {
  const problem = 'The schema is neither .proto text nor a base64-encoded FileDescriptorProto.';
  let file: wkt.FileDescriptorProto;
  try {
    file = fromBinary(wkt.FileDescriptorProtoSchema, Buffer.from(text, 'base64'));
  } catch (error) {
    throw new InvalidSchemaError(problem, { cause: error });
  }
  if (file.name === '' && file.syntax === '' && file.messageType.length + file.enumType.length === 0)
    fail(problem);
  const isEdition = file.syntax === 'editions';
  if (
    isEdition
      ? !new Set(EDITIONS.values()).has(file.edition)
      : !['', 'proto2', 'proto3'].includes(file.syntax)
  )
    fail('The descriptor must use proto2, proto3, or the edition 2023 or 2024.');
  if (
    [...file.publicDependency, ...file.weakDependency].some((index) => file.dependency[index] === undefined)
  )
    fail('The descriptor has a public or weak dependency with an invalid index.');
  return { file, options: new Map(), comments: new Map() };
}

function removeImports(file: wkt.FileDescriptorProto, paths: ReadonlySet<string>): void {
  const kept = file.dependency.filter((path) => !paths.has(path));
  const renumber = (indexes: number[]): number[] =>
    indexes.map((index) => kept.indexOf(file.dependency[index]!)).filter((index) => index >= 0);
  file.publicDependency = renumber(file.publicDependency);
  file.weakDependency = renumber(file.weakDependency);
  file.optionDependency = file.optionDependency.filter((path) => !paths.has(path));
  file.dependency = kept;
}
