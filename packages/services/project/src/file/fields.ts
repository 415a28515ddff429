// The kinds of values that several sections of a project file have.

import { z } from 'zod';

/** Any YAML scalar, exactly as it is written. */
export const text = z.union([z.string(), z.number(), z.boolean()]).transform(String);

export const resourceName = z
  .string()
  .regex(/^(?!\.\.?$)[\w.-]{1,249}$/, 'must consist of at most 249 letters, digits, ".", "_" and "-"');

/** Lets YAML's empty value, as in `clicks:`, stand for `{}`. */
export function orEmpty<Schema extends z.ZodType<object>>(schema: Schema) {
  return schema.nullish().transform((value): z.output<Schema> => value ?? schema.parse({}));
}
