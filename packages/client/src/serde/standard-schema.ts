// The subset of Standard Schema v1 that the JSON serde needs. Any conforming library works without being a
// dependency.

/** A Standard Schema v1 validator. See https://standardschema.dev */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    /** Used only for type inference. */
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** The result of `validate`: the possibly transformed value, or the issues. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The output type of a schema. */
export type SchemaOutput<S> = S extends {
  readonly '~standard': { readonly types?: { readonly output: infer Output } | undefined };
}
  ? Output
  : never;

/** Maximum number of issues listed in an error. */
const MAX_LISTED_ISSUES = 5;

/**
 * Validates a value and returns the schema's output.
 *
 * @throws TypeError if the value is invalid or the schema is asynchronous
 */
export function validateValue<Output>(schema: StandardSchema<unknown, Output>, value: unknown): Output {
  const { vendor, validate } = schema['~standard'];
  const result = validate(value);
  if (result instanceof Promise) {
    result.catch(() => {});
    throw new TypeError(
      `the ${vendor} schema validates asynchronously, but serdes are synchronous; remove the ` + 'asynchronous rules from the schema',
    );
  }
  if (result.issues === undefined) return result.value;
  const listed = result.issues.slice(0, MAX_LISTED_ISSUES).map(describeIssue);
  const more = result.issues.length - listed.length;
  throw new TypeError(
    `the value does not match the schema: ${listed.join('; ')}${more > 0 ? `; and ${more} more` : ''}`,
  );
}

function describeIssue(issue: SchemaIssue): string {
  const path = (issue.path ?? []).map((step) => String(typeof step === 'object' ? step.key : step)).join('.');
  return path === '' ? issue.message : `${path}: ${issue.message}`;
}

/** Whether `value` is a Standard Schema v1 validator. It may be a function, as in ArkType. */
export function isStandardSchema(value: unknown): value is StandardSchema {
  if ((typeof value !== 'object' && typeof value !== 'function') || value === null) return false;
  const standard = (value as Partial<StandardSchema>)['~standard'];
  return typeof standard === 'object' && standard.version === 1 && typeof standard.validate === 'function';
}
