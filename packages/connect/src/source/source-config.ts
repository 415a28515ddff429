// The configs that every source has.

import { optional, nonEmptyString } from '../config/config-def.ts';
import { TRANSFORM_CONFIG_DEF } from '../transforms/transform-chain.ts';

export const SOURCE_CONFIG_DEF = {
  'connector.class': nonEmptyString('the connector type, such as tail, or the path of a plugin module'),
  topic: optional(nonEmptyString('the topic to produce to')),
  'key.converter': optional(
    nonEmptyString(
      'the converter for record keys. Default: strings as UTF-8, bytes unchanged, and other values as JSON',
    ),
  ),
  'value.converter': optional(
    nonEmptyString(
      'the converter for record values. Default: strings as UTF-8, bytes unchanged, and other values as JSON',
    ),
  ),
  ...TRANSFORM_CONFIG_DEF,
};
