// Describes why a reader's schema rejects data of a writer's schema, and words it for a schema change.
//
// A Problem is stated in terms of the writer and the reader, as are the codes. The text is stated in terms of
// the old and the new schema, so each code has one text for each direction.

import { describeValue } from '../../data/data-error.ts';
import type { Direction, Incompatibility } from '../../language.ts';
import { describeKinds } from '../json-instance.ts';

const MAX_PATH_LENGTH = 300;
const MAX_LISTED_VALUES = 5;

export type ProblemDetail =
  | { readonly code: 'TYPE_NARROWED'; readonly kinds: number }
  | { readonly code: 'ENUM_ARRAY_NARROWED'; readonly values: readonly unknown[] }
  | { readonly code: 'SUM_TYPE_NARROWED'; readonly alternative: string }
  | { readonly code: 'UNUSABLE_SCHEMA'; readonly defect: string }
  /** The reader's keyword is stricter. `writer` is undefined if the writer lacks the keyword. */
  | {
      readonly code: 'CONSTRAINT_NARROWED';
      readonly keyword: string;
      readonly writer: string | undefined;
      readonly reader: string;
    }
  /** The rules cannot prove that the writer's data satisfies the reader's keyword. */
  | { readonly code: 'SUBSCHEMA_CHANGED'; readonly keyword: string }
  | {
      readonly code:
        | 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL'
        | 'PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL'
        | 'REQUIRED_PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL'
        | 'REQUIRED_PROPERTY_ADDED'
        | 'REQUIRED_ATTRIBUTE_ADDED'
        | 'ADDITIONAL_PROPERTIES_REMOVED'
        | 'DYNAMIC_SCHEMA_CHANGED'
        | 'ONE_OF_ALTERNATIVES_OVERLAP';
    };

export type Problem = ProblemDetail & {
  /** Relative to the compared value, such as `.items[].price`. `.*` stands for undeclared names. */
  readonly path: string;
  /** Identifies the cause. A shared or recursive subschema has the same problem at several paths. */
  readonly origin?: string;
};

/** The result of every check that succeeds. */
export const NO_PROBLEMS: readonly Problem[] = Object.freeze([]);

export function problem(detail: ProblemDetail, path = ''): Problem[] {
  return [{ ...detail, path }];
}

/** Moves problems to a property or an item. */
export function below(step: string, problems: readonly Problem[]): Problem[] {
  return problems.map((item) => ({
    ...item,
    path: (step + item.path).slice(0, MAX_PATH_LENGTH).toWellFormed(),
  }));
}

export function propertyStep(name: string): string {
  return /^[\w$@-]{1,100}$/.test(name) ? `.${name}` : `[${describeValue(name)}]`;
}

type Text = readonly [change: string, fix: string];

export function describeProblem(item: Problem, direction: Direction): Incompatibility {
  const path = `$${item.path}`;
  const [backward, forward] = texts(
    item,
    item.path === '' ? 'the top-level value' : `"${item.path.replace(/^\./, '')}"`,
  );
  const [change, fix] = direction === 'BACKWARD' ? backward : forward;
  return { code: item.code, path, change, fix };
}

/** Returns the texts for a new schema that is the reader, and for one that is the writer. */
function texts(item: Problem, place: string): readonly [backward: Text, forward: Text] {
  switch (item.code) {
    case 'TYPE_NARROWED': {
      const type = describeKinds(item.kinds);
      return [
        [
          `The new schema no longer allows the type ${type} for ${place}.`,
          'Keep allowing the old type, or use a new property for the new type.',
        ],
        [
          `The new schema allows the type ${type} for ${place}, which the old schema rejects.`,
          'Keep the old type, or use a new property for the new type.',
        ],
      ];
    }
    case 'ENUM_ARRAY_NARROWED': {
      const more = item.values.length - MAX_LISTED_VALUES;
      const values =
        item.values.slice(0, MAX_LISTED_VALUES).map(describeValue).join(', ') +
        (more > 0 ? ` and ${more} more` : '');
      return [
        [`The new schema no longer allows ${values} for ${place}.`, 'Keep all values of the old schema.'],
        [
          `The new schema allows ${values} for ${place}, which the old schema rejects.`,
          'Remove the new values, or use BACKWARD compatibility and upgrade the consumers first.',
        ],
      ];
    }
    case 'SUM_TYPE_NARROWED':
      return [
        [`The new schema has no alternative for ${item.alternative} in ${place}.`, 'Keep the alternative.'],
        [
          `The new schema adds an alternative for ${item.alternative} to ${place}.`,
          'Remove the alternative, or use BACKWARD compatibility and upgrade the consumers first.',
        ],
      ];
    case 'CONSTRAINT_NARROWED': {
      const { keyword, writer, reader } = item;
      if (writer === undefined)
        return [
          [
            `"${keyword}": ${reader} was added to ${place}.`,
            `Remove "${keyword}", because old data can violate it.`,
          ],
          [`"${keyword}": ${reader} was removed from ${place}.`, `Keep "${keyword}": ${reader}.`],
        ];
      return [
        [
          `"${keyword}" of ${place} changed from ${writer} to ${reader}.`,
          `Keep the value ${writer}, or remove "${keyword}".`,
        ],
        [`"${keyword}" of ${place} changed from ${reader} to ${writer}.`, `Keep the value ${reader}.`],
      ];
    }
    case 'SUBSCHEMA_CHANGED':
      return [
        [
          `"${item.keyword}" of ${place} was added or changed, and old data may violate it.`,
          `Keep "${item.keyword}" as it is in the old schema.`,
        ],
        [
          `"${item.keyword}" of ${place} was removed or changed, and new data may violate the old one.`,
          `Keep "${item.keyword}" as it is in the old schema.`,
        ],
      ];
    case 'UNUSABLE_SCHEMA':
      return [
        [`The new schema of ${place} cannot be evaluated. ${item.defect}`, 'Correct the new schema.'],
        [
          `The old schema of ${place} cannot be evaluated. ${item.defect}`,
          'Keep that part unchanged, or delete the old version.',
        ],
      ];
    case 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL':
      return [
        [
          `The property ${place} was added. The old schema allows any value under that name.`,
          'Remove the property. Only an object that already has "additionalProperties": false can get new ones.',
        ],
        [
          `The property ${place} was removed, so the new schema allows any value under that name.`,
          'Keep the property, or set "additionalProperties": false.',
        ],
      ];
    case 'PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL':
      return [
        [
          `The property ${place} was removed, and the new schema allows no additional properties.`,
          'Keep the property as optional, or allow additional properties.',
        ],
        [
          `The property ${place} was added, and the old schema allows no additional properties.`,
          'Remove the property, or use BACKWARD compatibility and upgrade the consumers first.',
        ],
      ];
    case 'REQUIRED_PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL':
      return [
        [
          `The required property ${place} was removed, and the new schema allows no additional properties.`,
          'Keep the property as optional, or allow additional properties.',
        ],
        [
          `The required property ${place} was added, and the old schema allows no additional properties.`,
          'Remove the property, or make it optional and set compatibilityPolicy to LENIENT.',
        ],
      ];
    case 'REQUIRED_PROPERTY_ADDED':
      return [
        [
          `The required property ${place} was added, and old data does not have it.`,
          'Remove the property from "required".',
        ],
        [
          `The property ${place} was removed, but the old schema requires it.`,
          'Keep the property, and keep it in "required".',
        ],
      ];
    case 'REQUIRED_ATTRIBUTE_ADDED':
      return [
        [`The optional property ${place} became required.`, 'Remove the property from "required".'],
        [`The required property ${place} became optional.`, 'Keep the property in "required".'],
      ];
    case 'ADDITIONAL_PROPERTIES_REMOVED':
      return [
        [
          `The new schema no longer allows undeclared properties in ${place}.`,
          'Keep "additionalProperties" and "patternProperties" as they are in the old schema.',
        ],
        [
          `The new schema allows undeclared properties in ${place}, which the old schema rejects.`,
          'Keep "additionalProperties" and "patternProperties" as they are in the old schema.',
        ],
      ];
    case 'DYNAMIC_SCHEMA_CHANGED': {
      const text: Text = [
        'The schema changed, and it has a "$dynamicRef" or "$recursiveRef" with several possible targets.',
        'Use "$ref", or set the compatibility level to NONE for this change.',
      ];
      return [text, text];
    }
    case 'ONE_OF_ALTERNATIVES_OVERLAP':
      return [
        [
          `Old data of ${place} can match more than one alternative of the new "oneOf".`,
          'Use "anyOf", or give each alternative a required property with its own "const".',
        ],
        [
          `New data of ${place} can match more than one alternative of the old "oneOf".`,
          'Keep "oneOf" and its alternatives as they are in the old schema.',
        ],
      ];
    default:
      throw new Error(`unknown problem ${JSON.stringify(item satisfies never)}`);
  }
}
