// Parses and validates YAML, and finds the line of each problem.
//
// Invariants:
// - A scalar becomes a number or a boolean only if String() restores its text. YAML would otherwise turn the
//   password `007` into `7`, and round 9223372036854775807.
// - No message quotes a line of the file, which can contain a password.

import { closestName } from '@moldau/primitives';
import { type Document, isMap, isNode, isScalar, isSeq, LineCounter, parseDocument, visit } from 'yaml';
import { z } from 'zod';
import { type Path, type Problem, ProjectError } from './project.ts';

const TYPE_NAMES: Readonly<Record<string, string>> = {
  object: 'a map',
  record: 'a map',
  array: 'a list',
  boolean: 'true or false',
};

export class YamlFile {
  readonly #name: string;
  readonly #lines = new LineCounter();
  readonly #document: Document;

  /** @throws ProjectError if the text is not valid YAML */
  constructor(name: string, text: string, { uniqueKeys = true } = {}) {
    this.#name = name;
    const options = {
      lineCounter: this.#lines,
      prettyErrors: false,
      merge: true,
      stringKeys: true,
      uniqueKeys,
    };
    this.#document = parseDocument(text, options);
    // An unknown tag is only a warning, but it would drop the password `!secret`.
    const [error] = [...this.#document.errors, ...this.#document.warnings];
    if (error !== undefined) {
      const [offset] = error.pos;
      const reason = text.startsWith('${', offset - 1)
        ? 'Put a placeholder in quotes inside { } or [ ]'
        : error.code === 'TAG_RESOLVE_FAILED'
          ? 'Put a value that starts with "!" in quotes'
          : error.message.replace(/(?<=\w): .*|; please use.*/s, '');
      throw new ProjectError([`${this.#locate(offset)}: invalid YAML: ${reason}`]);
    }
    visit(this.#document, {
      Scalar(_, node) {
        const { value, source } = node;
        if ((typeof value === 'number' || typeof value === 'boolean') && String(value) !== source)
          node.value = source;
      },
      Pair: (_, { key }) => {
        // zod would drop the entry.
        if (isScalar(key) && key.value === '__proto__')
          throw new ProjectError([`${this.#locate(key.range![0])}: __proto__ is not a valid name`]);
      },
      Alias: (_, node) => {
        if (node.resolve(this.#document) !== undefined) return;
        const reason = 'The alias has no anchor. Put a value that starts with "*" in quotes';
        throw new ProjectError([`${this.#locate(node.range![0])}: invalid YAML: ${reason}`]);
      },
    });
  }

  /**
   * @param prepare changes the content first, and appends to `problems`
   * @throws ProjectError with all problems
   */
  validate<Schema extends z.ZodType>(
    schema: Schema,
    prepare: (content: unknown, problems: Problem[]) => unknown = (content) => content,
  ): z.output<Schema> {
    let content: unknown;
    try {
      content = this.#document.toJS();
    } catch (error) {
      throw this.toError([{ path: [], message: `invalid YAML: ${(error as Error).message}` }]);
    }
    const problems: Problem[] = [];
    const result = schema.safeParse(prepare(content, problems), { error: describeIssue });
    if (problems.length > 0) throw this.toError(problems);
    if (result.success) return result.data;
    throw this.toError(result.error.issues.flatMap((issue) => toProblems(issue, [])));
  }

  toError(problems: readonly Problem[]): ProjectError {
    const lines = problems
      .map((problem) => ({ ...problem, offset: this.#findOffset(problem.path) }))
      .sort((a, b) => a.offset - b.offset)
      .map(
        ({ path, message, offset }) => `${this.#locate(offset)}: ${path.join('.') || 'the file'}: ${message}`,
      );
    return new ProjectError([...new Set(lines)]);
  }

  /** Returns the offset of the last key of the path that the file has. */
  #findOffset(path: Path): number {
    let node: unknown = this.#document.contents;
    let offset = 0;
    for (const part of path) {
      const pair = isMap(node)
        ? node.items.find(({ key }) => isScalar(key) && String(key.value) === part)
        : undefined;
      node = isSeq(node) ? node.items[Number(part)] : pair?.value;
      const start = pair?.key ?? node;
      if (isNode(start)) offset = start.range![0];
    }
    return offset;
  }

  #locate(offset: number): string {
    const { line, col } = this.#lines.linePos(offset);
    return `${this.#name}:${Math.max(line, 1)}:${Math.max(col, 1)}`;
  }
}

function describeIssue(issue: z.core.$ZodRawIssue): string | undefined {
  if (issue.code === 'invalid_type')
    return issue.input === undefined
      ? 'is missing'
      : `must be ${TYPE_NAMES[issue.expected] ?? `a ${issue.expected}`}`;
  if (issue.code === 'invalid_value') return `must be one of ${issue.values.join(', ')}`;
  if (issue.code !== 'unrecognized_keys' || !(issue.inst instanceof z.ZodObject)) return undefined;
  const known = Object.keys(issue.inst.shape);
  const closest = issue.keys.length === 1 ? closestName(issue.keys[0]!, known) : undefined;
  return `unknown field. ${closest === undefined ? `Valid fields: ${known.join(', ')}` : `Did you mean "${closest}"?`}`;
}

function toProblems(issue: z.core.$ZodIssue, parent: Path): Problem[] {
  const { message } = issue;
  const path = [...parent, ...issue.path];
  if (issue.code === 'unrecognized_keys') return issue.keys.map((key) => ({ path: [...path, key], message }));
  if (issue.code === 'invalid_key') return issue.issues.flatMap((each) => toProblems(each, path));
  // The alternative whose type matches has the most specific messages.
  const specific =
    issue.code === 'invalid_union' ? issue.errors.find((each) => !each.some(isWrongType)) : undefined;
  return specific?.flatMap((each) => toProblems(each, path)) ?? [{ path, message }];
}

function isWrongType({ code, path }: z.core.$ZodIssue): boolean {
  return path.length === 0 && (code === 'invalid_type' || code === 'invalid_union');
}
